//! The source code around the locations in a report.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use peer_base::diag::location::Location;
use peer_report::facts::files::Excerpt;
use peer_runtime::util::cargo;

/// The maximum number of excerpts in a bundle.
const EXCERPTS: usize = 200;
/// How many lines an excerpt has before and after its location.
const AROUND: usize = 4;
/// The size limit for source files, in bytes. Larger files are assumed to be generated.
const LARGEST: u64 = 4 << 20;
/// Only files with these extensions are excerpted. A message may also point into a configuration
/// file, which can hold secrets.
const EXTENSIONS: [&str; 8] = ["rs", "c", "cc", "cpp", "h", "erl", "ex", "exs"];

/// Reads the source code around the first [`EXCERPTS`] distinct locations that exist on this
/// machine.
pub(crate) fn excerpts(locations: &[Location]) -> Vec<Excerpt> {
    let mut seen = HashSet::new();
    locations
        .iter()
        .filter(|location| seen.insert(*location))
        .filter_map(excerpt)
        .take(EXCERPTS)
        .collect()
}

/// Reads the source lines around `location`. Returns `None` if the file or the line does not exist
/// on this machine, or if the file is not source code.
fn excerpt(location: &Location) -> Option<Excerpt> {
    let (file, line) = (Path::new(&location.file), location.line as usize);
    file.extension()?
        .to_str()
        .filter(|extension| EXTENSIONS.contains(extension))?;
    let mut paths = cargo::workspace_root()
        .into_iter()
        .chain([PathBuf::new()])
        .map(|root| root.join(file));
    let path = paths.find(|path| {
        fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() <= LARGEST)
    })?;
    let source = fs::read_to_string(path).ok()?;
    source.lines().nth(line.checked_sub(1)?)?;
    let first_line = line.saturating_sub(AROUND).max(1);
    let lines: Vec<&str> = source
        .lines()
        .take(line + AROUND)
        .skip(first_line - 1)
        .collect();
    Some(Excerpt {
        location: location.clone(),
        first_line,
        text: lines.join("\n"),
    })
}
