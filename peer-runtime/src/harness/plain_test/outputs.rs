//! Keeps the peer output of plain tests that show no sign of failure. Such a test may still have failed, by returning
//! an error that this library cannot see.

use std::fmt::Write;

use peer_base::util::mutex::Mutex;

use crate::harness::event::Note;
use crate::harness::report;
use crate::scope::{self, Line};
use crate::util::bounded_log::BoundedLog;

/// How many lines are kept from the end of each test's output.
const LINES: usize = 1_000;
/// The maximum number of bytes that are kept in total. The output of the oldest tests is dropped first.
const BYTES: usize = 16 << 20;

const FILE: &str = "output-of-plain-tests.txt";

/// The contents of the output file, with one section for each test.
static SECTIONS: Mutex<Option<BoundedLog<String>>> = Mutex::new(None);

pub(super) fn add(test: &str, lines: &[Line]) {
    if lines.iter().all(|line| line.is_shown) {
        return;
    }
    let first = lines.len().saturating_sub(LINES);
    let mut section = format!("---- {test} ----\n");
    if first > 0 {
        let _ = writeln!(section, "({first} earlier lines are left out)");
    }
    section.extend(lines[first..].iter().map(|line| format!("{line}\n")));
    let bytes = section.len();
    SECTIONS.lock().get_or_insert_with(|| BoundedLog::new(BYTES)).push(section, bytes);
}

/// Writes the kept output to a file in the executable's private directory, and prints a note with the file's path.
pub(super) fn write() {
    let Some((sections, _)) = SECTIONS.lock().take().map(|mut sections| sections.take()) else { return };
    let written = scope::priv_dir().map_err(std::io::Error::other).and_then(|directory| {
        let path = directory.join(FILE);
        std::fs::write(&path, sections.join("\n")).map(|()| path)
    });
    let text = match written {
        Ok(path) => format!("the output of the peers of each plain test is in {}", path.display()),
        Err(error) => format!("cannot write the output of the peers of the plain tests: {error}"),
    };
    let hint = "to get a report for a test that returned an error, run that test alone with `--exact`";
    report::print_note("", &Note::Problem(format!("{text}; {hint}")));
}
