//! Finds the reports of crashes, panics and exceptions in the output of a process, while that
//! output arrives.
//!
//! `formats` has the table of the first lines of such reports, and `reader` follows a report over
//! its lines.

mod formats;
mod reader;
mod report;
#[cfg(test)]
mod tests;

pub(crate) use formats::Sign;
pub(crate) use reader::{Found, Reader};
pub(crate) use report::Fate;
pub use report::{Kind, Report};

/// Whether `line` is the first line of a report.
pub(crate) fn begins_report(line: &str) -> bool {
    let (mut reader, mut has_begun) = (Reader::default(), false);
    reader.read(format!("{line}\n").as_bytes(), &mut |found| {
        has_begun |= !matches!(found, Found::Sign(_))
    });
    has_begun
}

/// Returns false if no line of `text` begins a report.
pub(crate) fn may_have_report(text: &str) -> bool {
    !reader::markers_in(text.as_bytes()).is_empty()
}
