//! Renders notes. `activity` renders the status of long-running tests and hooks.

use peer_report::render::result::describe_blocked_thread;

use crate::declare::Hook;
use crate::event::{RunNote, UnitKind};

#[cfg(feature = "harness")]
mod activity;

#[cfg(feature = "harness")]
pub(crate) use activity::{AttemptActivity, NodeActivity};

/// Sets a report apart from the live output before it.
pub(super) const REPORT_SEPARATOR: &str = "\n======== report ========\n";

/// Renders a note in one line. It is about the test, hook or group `name`, or about the run if
/// `name` is empty.
pub(crate) fn render_note(name: &str, note: &RunNote) -> String {
    let text = match note {
        RunNote::DirectoryKept(path) => format!("kept directory: {}", path.display()),
        RunNote::Blocked(thread) => describe_blocked_thread(thread),
        RunNote::SignalsNotWatched(error) => {
            format!("cannot watch signals: {error}; Ctrl-C will kill this run at once")
        }
        RunNote::Warning(text)
        | RunNote::Campaign(text)
        | RunNote::Progress(text)
        | RunNote::Problem(text) => text.clone(),
    };

    let text = text.replace('\n', " ");
    if name.is_empty() {
        text
    } else {
        format!("`{name}`: {text}")
    }
}

/// Prefixes a line of live output with its node's label. The line keeps the node name, because
/// concurrent tests use the same labels.
pub(crate) fn render_live_line(label: Option<&str>, line: &str) -> String {
    match label {
        Some(label) => format!("{label} {line}"),
        None => line.to_owned(),
    }
}

/// Says how many lines of output were dropped.
pub(crate) fn describe_dropped_lines(lines: usize) -> String {
    format!("{lines} lines were dropped here: standard output was read too slowly")
}

/// Formats the `Error:` line that nextest shows as the reason for a failure.
pub(crate) fn error_line(headline: &str) -> String {
    format!("Error: {headline}")
}

/// Names the test or hook that called `exit`, as far as that is known.
pub(crate) fn describe_exit_caller(running: &[String]) -> String {
    match running {
        [] => "code outside of tests".to_owned(),
        [name] if Hook::find(name).is_some() => format!("hook `{name}`"),
        [name] => format!("test `{name}`"),
        names => {
            let quoted: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
            format!("one of {}", quoted.join(", "))
        }
    }
}

/// `test` or `hook`.
pub(crate) fn unit_kind_name(kind: UnitKind) -> &'static str {
    match kind {
        UnitKind::Test => "test",
        UnitKind::Hook => "hook",
    }
}
