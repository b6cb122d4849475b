//! Makes skipped tests, flaky tests and caveats visible under libtest and nextest. Both runners
//! count the affected tests as passed, and hide their output.
//!
//! The lines go directly to the standard error of the runner. If that of nextest is a file or a
//! socket, this needs the permission to trace nextest.

use std::fs::File;
use std::io::{IsTerminal, Write};
use std::time::Duration;

use peer_base::text::sanitize;
use peer_report::render::palette::Palette;
use peer_report::render::result::{Rendered, skip_reason};
use peer_report::verdict::TestVerdict;
use peer_runtime::os;
use peer_runtime::process::run_identity;

use super::stderr;
use crate::event::{RunEvent, RunEventReceiver, RunNote};
use crate::report::notes;

/// The height in lines of nextest's progress bar, including its list of running tests. Nextest
/// erases this many lines when it redraws.
const NEXTEST_PROGRESS_LINES: usize = 10;

/// Prints the reason if the test was skipped, or passed only on a retry.
pub(super) fn print_if_skipped_or_flaky(
    Rendered {
        report, earlier, ..
    }: &Rendered<'_>,
) {
    let what = match &report.verdict {
        TestVerdict::Ignored(_) if report.test().is_some() => {
            format!(
                "skipped: {}",
                skip_reason(&report.verdict)
                    .as_deref()
                    .unwrap_or("no reason given")
            )
        }
        TestVerdict::Flaky { attempt } => {
            let pages = earlier
                .iter()
                .flat_map(|earlier| &earlier.attempt.bundle.page);
            let pages: String = pages
                .map(|page| format!("\n  failed attempt: {}", page.display()))
                .collect();
            format!("is flaky: it passed on attempt {attempt}{pages}")
        }
        _ => return,
    };
    let line = format!("[peer] `{}` {what}", report.name);
    stderr::print(&line);
    show_in_nextest(&line);
}

/// Prints the results and notes that a shared fixture has produced after the end of its run.
pub(crate) fn print_events_after_run(events: &RunEventReceiver) {
    while let Ok(Some(event)) = events.recv_timeout(Duration::ZERO) {
        match event {
            RunEvent::UnitFinished { finished, .. } if finished.report.verdict.fails() => {
                let report = Rendered::of(&finished.report).failure(Palette::Plain);
                stderr::print(&format!(
                    "[peer] this happened after the run had ended:\n{report}"
                ));
            }
            RunEvent::Noted { name, note } => {
                stderr::print(&format!("[peer] {}", notes::render_note(&name, &note)))
            }
            _ => {}
        }
    }
}

/// Prints a note about the test `name`, or about the run if `name` is empty.
pub(crate) fn print_note(name: &str, note: &RunNote) {
    stderr::print(&format!("[peer] {}", notes::render_note(name, note)));
    repeat_note_in_nextest(name, note);
}

/// Says where the directory of the test `name` is kept, or why it could not be removed.
pub(crate) fn print_cleanup_result(
    name: &str,
    cleared: std::io::Result<Option<std::path::PathBuf>>,
) {
    match cleared {
        Ok(None) => {}
        Ok(Some(directory)) => print_note(name, &RunNote::DirectoryKept(directory)),
        Err(error) => print_note(name, &RunNote::Problem(error.to_string())),
    }
}

/// If `note` is a caveat or news of a campaign, repeats it on nextest's own standard error, where
/// the user sees it even if the test passes.
pub(super) fn repeat_note_in_nextest(name: &str, note: &RunNote) {
    if matches!(note, RunNote::Warning(_) | RunNote::Campaign(_)) {
        show_in_nextest(&format!("[peer] {}", notes::render_note(name, note)));
    }
}

fn show_in_nextest(line: &str) {
    if let Some(mut stderr) = stderr_of_nextest() {
        let (before, after) = if stderr.is_terminal() {
            ("\n", NEXTEST_PROGRESS_LINES)
        } else {
            ("", 1)
        };
        // Ignore write errors, because the line is also in the captured output.
        let _ = stderr.write_all(
            format!(
                "{before}{}{}",
                sanitize::escape_workflow_commands(&sanitize::text(line)),
                "\n".repeat(after)
            )
            .as_bytes(),
        );
    }
}

/// The standard error of nextest, if nextest started this process and captures its output.
fn stderr_of_nextest() -> Option<File> {
    run_identity::is_nextest(std::os::unix::process::parent_id()).then(os::open_parent_stderr)?
}
