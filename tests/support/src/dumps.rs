//! Reads the bundles of a run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::process::{Folder, root};

/// `tests/suites/hanging/evidence.rs` under both harnesses.
pub const BOTH: [&str; 2] = ["suite_hanging", "suite_hanging_stock"];

/// Makes a run write its bundles and its job summary into `folder`.
pub fn dumping(mut command: Command, folder: &Folder) -> Command {
    command
        .env("PEER_DUMP_DIR", folder.path("dumps"))
        .env("GITHUB_STEP_SUMMARY", folder.path("summary.md"));
    command
}

/// All files below a directory, sorted.
pub fn below(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths
        .flat_map(|path| {
            if path.is_dir() {
                below(&path)
            } else {
                vec![path]
            }
        })
        .collect();
    files.sort();
    files
}

/// The directory and the summary of each bundle. There must be `N`.
#[track_caller]
pub fn bundles<const N: usize>(folder: &Folder) -> [(PathBuf, Value); N] {
    let summaries = below(&folder.path("dumps"))
        .into_iter()
        .filter(|file| file.ends_with("summary.json"));
    let all = summaries.map(|file| {
        (
            file.parent().unwrap().to_owned(),
            serde_json::from_str(&text(file)).unwrap(),
        )
    });
    all.collect::<Vec<_>>().try_into().unwrap()
}

#[track_caller]
pub fn text(file: impl AsRef<Path>) -> String {
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.as_ref().display()))
}

/// The location of the line of `evidence.rs` that contains `code`.
pub fn location(code: &str) -> String {
    location_in("hanging/evidence.rs", &[code]).replace("tests/suites/hanging/", "")
}

/// Returns `FILE:LINE:` for a file in `tests/suites`. Each part of `code` is searched after the one
/// before it, and the last one selects the line.
#[track_caller]
pub fn location_in(file: &str, code: &[&str]) -> String {
    let file = format!("tests/suites/{file}");
    let source = text(root().join(&file));
    let end = code.iter().try_fold(0, |from, part| {
        Some(from + source[from..].find(part)? + part.len())
    });
    let end = end.unwrap_or_else(|| panic!("{file} lacks {code:?}"));
    format!("{file}:{}:", source[..end].lines().count())
}

/// Removes the directory that a failed test has kept.
pub fn remove_kept(summary: &Value) {
    fs::remove_dir_all(summary["directory"].as_str().unwrap()).unwrap();
}
