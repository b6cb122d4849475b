//! Reads the bundles of a run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::folder::Folder;
use crate::paths::root;

/// Makes a run write its bundles and its job summary into `folder`.
pub fn dumping(mut command: Command, folder: &Folder) -> Command {
    command
        .env("PEER_DUMP_DIR", folder.path("dumps"))
        .env("GITHUB_STEP_SUMMARY", folder.path("summary.md"));
    command
}

/// All files below a directory, sorted.
pub fn below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(below(&path));
        } else {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// The directory and the summary of each bundle. There must be `N`.
#[track_caller]
pub fn bundles<const N: usize>(folder: &Folder) -> [(PathBuf, Value); N] {
    let mut bundles = Vec::new();
    for file in below(&folder.path("dumps")) {
        if file.ends_with("summary.json") {
            let summary = serde_json::from_str(&text(&file)).unwrap();
            bundles.push((file.parent().unwrap().to_owned(), summary));
        }
    }
    bundles.try_into().unwrap()
}

/// The events in the timeline of a bundle.
#[track_caller]
pub fn timeline(bundle: &Path) -> Vec<Value> {
    let lines = text(bundle.join("timeline.jsonl"));
    lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Reads a file, and names it if that fails.
#[track_caller]
pub fn text(file: impl AsRef<Path>) -> String {
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.as_ref().display()))
}

/// Returns `evidence.rs:LINE:` for the line of that scenario that contains `code`.
#[track_caller]
pub fn location_in_evidence(code: &str) -> String {
    location_in("main/evidence.rs", &[code]).replace("tests/fixtures/suites/main/", "")
}

/// Returns `FILE:LINE:` for a file in `tests/fixtures/suites`. Each part of `code` is searched
/// after the one before it, and the last one selects the line.
#[track_caller]
pub fn location_in(file: &str, code: &[&str]) -> String {
    let file = format!("tests/fixtures/suites/{file}");
    let source = text(root().join(&file));

    let mut end = 0;
    for part in code {
        let Some(offset) = source[end..].find(part) else {
            panic!("{file} lacks {code:?}");
        };
        end += offset + part.len();
    }
    format!("{file}:{}:", source[..end].lines().count())
}

/// Removes the directory that a failed test has kept.
pub fn remove_kept(summary: &Value) {
    fs::remove_dir_all(summary["directory"].as_str().unwrap()).unwrap();
}
