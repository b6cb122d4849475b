//! Finds the source location of user code in a stack.

use crate::diag::stack_frame::StackFrame;
use crate::diag::trace::{UserFrame, UserTrace};

/// The maximum number of callers that a trace lists.
const MAX_CALLERS: usize = 5;

/// Returns the frames of an overflowed stack from the innermost recursive call outwards. Deeper
/// frames are skipped: they happened to reach the stack limit, but did not cause the overflow.
pub fn from_recursive_call(frames: &[StackFrame]) -> &[StackFrame] {
    let recurs = |at: &usize| frames[*at].is_user_code() && frames[at + 1..].contains(&frames[*at]);
    &frames[(0..frames.len()).find(recurs).unwrap_or(0)..]
}

/// Extracts the frames of user code, and the name of the function that the innermost user frame
/// called. Returns `None` if there are no user frames.
pub fn extract_trace(frames: &[StackFrame]) -> Option<UserTrace> {
    let at = frames.iter().position(StackFrame::is_user_code)?;
    // An inlined function may have no path. Omit bare names such as `poll` and `{async_fn#0}`,
    // which are uninformative.
    let name = |frame: &StackFrame| {
        Some(short_function_name(&frame.function))
            .filter(|name| !["", "poll"].contains(&name.as_str()) && !name.starts_with('{'))
    };
    let of_user = |frame: &StackFrame| match frame.location.clone() {
        None => UserFrame {
            function: frame.function.clone(),
            location: None,
        },
        location => UserFrame {
            function: name(frame).unwrap_or_default(),
            location,
        },
    };
    let mut users: Vec<_> = frames[at..]
        .iter()
        .filter(|frame| frame.is_user_code())
        .map(of_user)
        .collect();
    // Remove duplicates: an attribute such as `#[instrument]` adds a wrapper function with the same
    // source line.
    users.dedup();
    users.truncate(1 + MAX_CALLERS);
    Some(UserTrace {
        callee: frames[..at].last().and_then(name),
        frames: users,
    })
}

/// Formats the innermost user frame and the function that it called:
/// ``at src/kv.rs:7:5 in `Mutex::lock` ``.
pub fn format_location(frames: &[StackFrame]) -> Option<String> {
    Some(extract_trace(frames)?.format_location())
}

/// Like [`format_location`], with a further line for each caller in the user's code.
pub fn format_with_callers(frames: &[StackFrame]) -> Option<String> {
    Some(extract_trace(frames)?.format_with_callers())
}

/// Shortens a function path to `Type::method`, or to the bare name for a free function.
pub fn short_function_name<'a>(function: &'a str) -> String {
    // Returns the text before the first `mark` that is outside generic arguments. Generic arguments
    // may contain the same marks, as in `block_on<kv::main::{async_block_env#0}>`.
    let before = |function: &'a str, mark| {
        let is_open = |text: &str| {
            text.matches('<').count() + text.matches("->").count() > text.matches('>').count()
        };
        function
            .match_indices(mark)
            .map(|(at, _)| &function[..at])
            .find(|text| !is_open(text))
    };
    let function = before(function, "::{").unwrap_or(function);
    // With `v0` mangling, the name includes generic arguments, as in `sleep::<u8>`.
    let function = before(function, "::<")
        .filter(|_| function.ends_with('>'))
        .unwrap_or(function);
    let mut depth = 0_u32;
    let at = function.char_indices().rev().find(|(at, c)| {
        depth += u32::from(*c == '>' && !function[..*at].ends_with('-'));
        depth = depth.saturating_sub(u32::from(*c == '<'));
        depth == 0 && function[..*at].ends_with("::")
    });
    let (path, name) = function.split_at(at.map_or(0, |(at, _)| at));
    let name = name.split('<').next().unwrap_or_default();
    // The path now looks like `<std::process::Child as Trait>::` or `std::sync::Mutex<T>::`.
    let path = path.trim_end_matches("::").trim_start_matches('<');
    let path = path.split([' ', '<', '>']).next().unwrap_or_default();
    match path.rsplit("::").next() {
        Some(owner) if owner.starts_with(|c: char| c.is_ascii_uppercase()) => {
            format!("{owner}::{name}")
        }
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diag::location::Location;

    fn frame(function: &str, location: &str) -> StackFrame {
        StackFrame::with_location(function.to_owned(), Location::parse(location).unwrap(), "")
    }

    #[test]
    fn functions_have_short_names() {
        let short = short_function_name;
        assert_eq!(
            short("std::sync::poison::mutex::Mutex<alloc::vec::Vec<u8>>::lock"),
            "Mutex::lock"
        );
        assert_eq!(
            short("tokio::sync::mutex::Mutex<T>::lock::{{closure}}::{{closure}}"),
            "Mutex::lock"
        );
        assert_eq!(short("<std::process::Child>::wait"), "Child::wait");
        assert_eq!(
            short("<std::net::TcpStream as std::io::Read>::read"),
            "TcpStream::read"
        );
        assert_eq!(
            [
                short("std::thread::functions::park"),
                short("poll<kv::Row>")
            ],
            ["park", "poll"]
        );
        for function in [
            "block_on<depot::catalog::{async_block_env#0}>",
            "block_on<depot::catalog::refresh::{closure_env#0}, fn() -> u8>",
            "futures_executor::local_pool::block_on::<depot::catalog::load::<u8>::{closure#0}>::{closure#1}",
        ] {
            assert_eq!(short(function), "block_on", "{function}");
        }
    }

    #[test]
    fn the_place_is_that_of_the_users_code() {
        let lock = frame(
            "std::sync::Mutex<T>::lock",
            "/rustc/1/library/std/src/sync/mutex.rs:1:1",
        );
        let own = frame(
            "peer_runtime::node::call::run",
            "peer-runtime/src/node/call.rs:7:7",
        );
        let inner = frame("kv::sum", "src/kv.rs:2:3");
        let outer = frame("kv::sum", "src/kv.rs:4:5");
        assert_eq!(
            format_location(&[lock.clone(), inner.clone(), own.clone()]).unwrap(),
            "at src/kv.rs:2:3 in `Mutex::lock`"
        );
        let nested = [inner, outer.clone(), outer, own.clone()];
        assert_eq!(format_location(&nested).unwrap(), "at src/kv.rs:2:3");
        assert_eq!(
            format_location(from_recursive_call(&nested)).unwrap(),
            "at src/kv.rs:4:5"
        );
        assert_eq!(format_location(&[lock, own]), None);
    }
}
