//! Formats the stack frames of a panic as text.

use std::backtrace::Backtrace;
use std::ffi::OsString;
use std::sync::Arc;

use peer_base::diag::backtrace::{format_for_report, parse};
use peer_base::diag::stack_frame::StackFrame;

/// The stack frames of a panic. Capturing them takes microseconds. Function names are resolved only
/// when the text is read. The first resolution in a process takes up to a second, and blocks all
/// other captures.
#[derive(Clone, Debug)]
pub struct PanicFrames(Arc<Backtrace>);

impl PanicFrames {
    pub fn capture() -> Self {
        Self(Arc::new(Backtrace::force_capture()))
    }

    /// The frames of the user's code.
    pub(super) fn format_user_frames(&self) -> String {
        format_for_report(&self.0.to_string(), false)
    }

    /// Whether the user's code caught the panic, that is, whether it called the innermost
    /// `catch_unwind` on the stack. Returns false if a library caught the panic, such as one that
    /// runs threads, tasks or requests.
    pub(super) fn is_caught(&self) -> bool {
        is_caught(&parse(&self.0.to_string(), ""))
    }

    /// The backtrace in the style that `RUST_BACKTRACE` requests, or `None` if the variable does
    /// not request one.
    pub fn format_if_requested(&self) -> Option<String> {
        requested_backtrace_style()
            .map(|asked| format_for_report(&self.0.to_string(), asked == "full"))
    }
}

fn is_caught(frames: &[StackFrame]) -> bool {
    let is_catch = |frame: &StackFrame| {
        ["catch_unwind", "__rust_try"]
            .iter()
            .any(|part| frame.function.contains(part))
    };
    let Some(catch) = frames.iter().position(is_catch) else {
        return false;
    };
    let is_std = |file: &str| {
        ["core", "std", "alloc"]
            .iter()
            .any(|part| file.contains(&format!("/library/{part}/")))
    };
    let caller = frames[catch..]
        .iter()
        .find(|frame| frame.location.as_ref().is_some_and(|it| !is_std(&it.file)));
    caller.is_some_and(StackFrame::is_user_code)
}

/// The value of `RUST_BACKTRACE`, if it requests backtraces.
pub(super) fn requested_backtrace_style() -> Option<OsString> {
    std::env::var_os("RUST_BACKTRACE").filter(|value| value != "0")
}

#[cfg(test)]
mod tests {
    use peer_base::diag::location::Location;

    use super::*;

    #[test]
    fn a_panic_is_caught_by_the_first_function_that_catches() {
        let std = "/rustc/1/library/std/src/panic.rs:1:1";
        let frames = |frames: &[(&str, &str)]| {
            let frame = |(function, location): &(&str, &str)| match *location {
                "" => StackFrame::in_library((*function).to_owned()),
                _ => StackFrame::with_location(
                    (*function).to_owned(),
                    Location::parse(location).unwrap(),
                    "",
                ),
            };
            frames.iter().map(frame).collect::<Vec<_>>()
        };
        let [apply, serve] = [
            ("kv::apply", "src/kv.rs:1:1"),
            ("kv::serve", "src/kv.rs:2:2"),
        ];
        let catch = [
            ("std::panicking::catch_unwind::do_call", std),
            ("__rust_try", ""),
            ("std::panic::catch_unwind", std),
        ];
        let task = (
            "poll_future",
            "/registry/src/tokio-1.0.0/src/runtime/task/harness.rs:1:1",
        );
        assert!(is_caught(&frames(
            &[&[apply][..], &catch, &[serve], &catch, &[task]].concat()
        )));
        assert!(!is_caught(&frames(
            &[&[apply, serve][..], &catch, &[task, serve]].concat()
        )));
        assert!(!is_caught(&frames(&[&[apply, serve][..], &catch].concat())));
        assert!(!is_caught(&frames(&[apply, serve])));
    }
}
