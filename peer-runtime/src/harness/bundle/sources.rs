//! The source code around the locations in a report.

use std::fs;
use std::path::{Path, PathBuf};

use peer_base::diag::location::Location;

use crate::util::cargo;

/// How many lines an excerpt has before and after its location.
const AROUND: usize = 4;
/// The size limit for source files, in bytes. Larger files are assumed to be generated.
const LARGEST: u64 = 4 << 20;
/// Only files with these extensions are excerpted. A message may also point into a configuration file, which can hold
/// secrets.
const EXTENSIONS: [&str; 8] = ["rs", "c", "cc", "cpp", "h", "erl", "ex", "exs"];

pub(crate) struct Excerpt {
    pub(crate) line: usize,
    pub(crate) first_line: usize,
    pub(crate) text: String,
}

/// Reads the source lines around `location`. Returns `None` if the file or the line does not exist on this machine, or
/// if the file is not source code.
pub(crate) fn excerpt(location: &str) -> Option<Excerpt> {
    let Location { file, line, .. } = Location::parse(location)?;
    let (file, line) = (Path::new(&file), line as usize);
    file.extension()?.to_str().filter(|extension| EXTENSIONS.contains(extension))?;
    let mut paths = cargo::workspace_root().into_iter().chain([PathBuf::new()]).map(|root| root.join(file));
    let path = paths.find(|path| fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() <= LARGEST))?;
    let source = fs::read_to_string(path).ok()?;
    source.lines().nth(line.checked_sub(1)?)?;
    let first_line = line.saturating_sub(AROUND).max(1);
    let lines: Vec<&str> = source.lines().take(line + AROUND).skip(first_line - 1).collect();
    Some(Excerpt { line, first_line, text: lines.join("\n") })
}
