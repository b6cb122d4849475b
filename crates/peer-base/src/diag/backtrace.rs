//! Reads the backtraces that Rust's standard library prints.

use crate::diag::libraries::{libtest, tokio};
use crate::diag::location::Location;
use crate::diag::own_code;
use crate::diag::stack_frame::StackFrame;

/// The text that replaces a backtrace whose frames have no function names.
const NO_SYMBOLS: &str = "   the executable has no symbols, so its frames have no names";

/// Reads the text of a backtrace: lines such as `  3: kv::sum` and `     at ./src/kv.rs:2:3`.
pub fn parse(backtrace: &str, root: &str) -> Vec<StackFrame> {
    let mut frames: Vec<StackFrame> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(location), Some(frame)) => {
                if let Some(location) = Location::parse(location.trim_start_matches("./")) {
                    *frame = StackFrame::with_location(frame.function.clone(), location, root);
                }
            }
            _ => {
                let function = line
                    .split_once(": ")
                    .map_or(line, |(_, function)| function)
                    .to_owned();
                frames.push(StackFrame::in_library(function));
            }
        }
    }
    frames
}

/// The source location of the innermost user frame in a printed backtrace, ignoring the frames of
/// any panic hook.
pub fn user_location(backtrace: &str, root: &str) -> Option<Location> {
    let frames = parse(backtrace, root);
    let hook = frames
        .iter()
        .position(|frame| frame.function.contains("rust_begin_unwind"))
        .unwrap_or(0);
    frames
        .into_iter()
        .skip(hook)
        .find(StackFrame::is_user_code)?
        .location
}

/// Returns the complete backtrace if `whole` is set. Otherwise returns only the code that panicked:
/// it omits the frames that handle the panic, and the outer frames through which this library or a
/// runtime called that code.
pub fn format_for_report(backtrace: &str, whole: bool) -> String {
    let mut frames: Vec<Vec<&str>> = Vec::new();
    for line in backtrace.lines() {
        let starts = line
            .trim_start()
            .split_once(": ")
            .is_some_and(|(n, _)| n.parse::<u32>().is_ok());
        match frames.last_mut() {
            Some(frame) if !starts => frame.push(line),
            _ => frames.push(vec![line]),
        }
    }
    let machinery = [
        "rust_begin_unwind",
        "core::panicking::",
        "std::panicking::",
        "__rustc::",
    ];
    let of_panic = |name: &str| {
        machinery.iter().any(|part| name.contains(part))
            && !name.contains("catch_unwind")
            && !name.contains("do_call")
    };
    // Every backtrace of a panic contains functions such as `rust_begin_unwind`. If none is found,
    // the backtrace has no function names.
    let Some(last) = frames.iter().rposition(|frame| of_panic(frame[0])) else {
        return NO_SYMBOLS.to_owned();
    };
    if whole {
        return backtrace.trim_end().to_owned();
    }
    let ends = [libtest::BEGIN_BACKTRACE, tokio::TASK_MODULE];
    let after = &frames[last + 1..];
    // Skip the leading library frames, such as those of a panic in `unwrap`.
    let first = after
        .iter()
        .position(|frame| !is_library(frame[0]))
        .unwrap_or_default();
    let is_end =
        |name: &str| own_code::mentions(name, "") || ends.iter().any(|end| name.contains(end));
    let own = after[first..].iter().take_while(|frame| !is_end(frame[0]));
    let left_out = ["core::ops::function", "<unknown>"];
    let own = own.filter(|frame| !left_out.iter().any(|part| frame[0].contains(part)));
    own.flatten().copied().collect::<Vec<_>>().join("\n")
}

fn is_library(frame: &str) -> bool {
    let name = frame
        .split_once(": ")
        .map_or(frame, |(_, name)| name)
        .trim_start_matches('<');
    ["core::", "std::", "alloc::", tokio::PATH_PREFIX]
        .iter()
        .any(|library| name.starts_with(library))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_frames_of_the_called_function_are_shown() {
        let backtrace = "   0: std::backtrace::capture\n   1: rust_begin_unwind\n   \
                         2: core::panicking::panic_fmt\n             at /rustc/x.rs:1:2\n   \
                         3: suite::divide\n             at ./suite.rs:3:4\n   4: <unknown>\n   \
                         5: peer_runtime::node::call\n   6: std::panicking::catch_unwind\n";
        assert_eq!(
            format_for_report(backtrace, false),
            "   3: suite::divide\n             at ./suite.rs:3:4"
        );
        assert_eq!(format_for_report(backtrace, true), backtrace.trim_end());
    }

    #[test]
    fn frames_of_libraries_around_a_task_are_left_out() {
        let backtrace = "   0: rust_begin_unwind\n   1: core::panicking::panic_fmt\n   \
                         2: core::result::unwrap_failed\n   \
                         3: <core::result::Result<T,E>>::unwrap\n   4: kv::apply\n   \
                         5: core::iter::map\n   6: tokio::runtime::task::core::poll\n   \
                         7: std::thread::spawn\n";
        assert_eq!(
            format_for_report(backtrace, false),
            "   4: kv::apply\n   5: core::iter::map"
        );
    }

    #[test]
    fn frames_without_symbols_are_one_line() {
        let stripped = "   0: <unknown>\n   1: <unknown>\n   2: start_thread\n             \
                        at ./nptl/pthread_create.c:442:8\n   3: __clone3\n";
        assert_eq!(
            [
                format_for_report(stripped, false),
                format_for_report(stripped, true)
            ],
            [NO_SYMBOLS; 2]
        );
    }
}
