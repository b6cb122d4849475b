//! Finds the source location of user code in a stack.

use crate::diag::stack_frame::StackFrame;
use crate::diag::trace::{UserFrame, UserTrace};

/// The maximum number of callers that a trace lists.
const MAX_CALLERS: usize = 5;

/// Returns the frames of an overflowed stack from the innermost recursive call outwards. Deeper
/// frames are skipped: they happened to reach the stack limit, but did not cause the overflow.
pub fn from_recursive_call(frames: &[StackFrame]) -> &[StackFrame] {
    for (index, frame) in frames.iter().enumerate() {
        let callers = &frames[index + 1..];
        if frame.is_user_code() && callers.contains(frame) {
            return &frames[index..];
        }
    }
    frames
}

/// Extracts the frames of user code, and the name of the function that the innermost user frame
/// called. Returns `None` if there are no user frames.
pub fn extract_trace(frames: &[StackFrame]) -> Option<UserTrace> {
    let innermost = frames.iter().position(StackFrame::is_user_code)?;
    let callee = frames[..innermost]
        .last()
        .and_then(informative_name)
        .map(without_merged_name);

    let mut user_frames: Vec<_> = frames[innermost..]
        .iter()
        .filter(|frame| frame.is_user_code())
        .map(to_user_frame)
        .collect();
    // Remove duplicates: an attribute such as `#[instrument]` adds a wrapper function with the same
    // source line.
    user_frames.dedup();
    user_frames.truncate(1 + MAX_CALLERS);

    Some(UserTrace {
        callee,
        frames: user_frames,
    })
}

/// The compiler merges these functions of std with `TcpStream::read`, whose code is the same, and
/// keeps one name for all. So only the system call is certain.
fn without_merged_name(name: String) -> String {
    match name.as_str() {
        "UnixDatagram::recv" | "UdpSocket::recv" => "recv".to_owned(),
        _ => name,
    }
}

/// Shortens the function's name if a source location identifies the frame. Otherwise the full path
/// is all that the reader has.
fn to_user_frame(frame: &StackFrame) -> UserFrame {
    let function = if frame.location.is_some() {
        informative_name(frame).unwrap_or_default()
    } else {
        frame.function.clone()
    };
    UserFrame {
        function,
        location: frame.location.clone(),
    }
}

/// Returns the short name of the frame's function. Returns `None` for bare names such as `poll` and
/// `{async_fn#0}`, which occur because an inlined function may have no path.
fn informative_name(frame: &StackFrame) -> Option<String> {
    let name = short_function_name(&frame.function);
    if name.is_empty() || name == "poll" || name.starts_with('{') {
        return None;
    }
    Some(name)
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
pub fn short_function_name(function: &str) -> String {
    // A closure or an async block is named after the function that contains it.
    let mut function = cut_outside_generics(function, "::{");
    if function.ends_with('>') {
        // With `v0` mangling, the name includes generic arguments, as in `sleep::<u8>`.
        function = cut_outside_generics(function, "::<");
    }

    let (path, last_segment) = function.split_at(last_segment_start(function));
    let name = last_segment.split('<').next().unwrap_or_default();
    match type_name_in(path) {
        Some(type_name) => format!("{type_name}::{name}"),
        None => name.to_owned(),
    }
}

/// Cuts `function` before the first `mark` that is outside generic arguments, if there is one.
/// Generic arguments may contain the same marks, as in `block_on<kv::main::{async_block_env#0}>`.
fn cut_outside_generics<'a>(function: &'a str, mark: &str) -> &'a str {
    for (offset, _) in function.match_indices(mark) {
        let prefix = &function[..offset];
        let opened = prefix.matches('<').count();
        let closed = prefix.matches('>').count() - prefix.matches("->").count();
        if opened <= closed {
            return prefix;
        }
    }
    function
}

/// Returns the offset after the last `::` that is outside generic arguments, or 0 if there is none.
fn last_segment_start(function: &str) -> usize {
    // The search runs backwards, so it enters generic arguments at a `>`, unless that ends a `->`.
    let mut depth = 0_u32;
    for (offset, character) in function.char_indices().rev() {
        let prefix = &function[..offset];
        match character {
            '>' if !prefix.ends_with('-') => depth += 1,
            '<' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth == 0 && prefix.ends_with("::") {
            return offset;
        }
    }
    0
}

/// Returns the name of the type in a path such as `<std::process::Child as Trait>::` or
/// `std::sync::Mutex<T>::`. Returns `None` for the path of a module.
fn type_name_in(path: &str) -> Option<&str> {
    let path = path.trim_end_matches("::").trim_start_matches('<');
    let plain_path = path.split([' ', '<', '>']).next()?;
    let name = plain_path.rsplit("::").next()?;
    name.starts_with(|c: char| c.is_ascii_uppercase())
        .then_some(name)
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
        let runtime = frame(
            "peer_runtime::node::call::run",
            "peer-runtime/src/node/call.rs:7:7",
        );
        let inner = frame("kv::sum", "src/kv.rs:2:3");
        let outer = frame("kv::sum", "src/kv.rs:4:5");
        assert_eq!(
            format_location(&[lock.clone(), inner.clone(), runtime.clone()]).unwrap(),
            "at src/kv.rs:2:3 in `Mutex::lock`"
        );

        let nested = [inner, outer.clone(), outer, runtime.clone()];
        assert_eq!(format_location(&nested).unwrap(), "at src/kv.rs:2:3");
        assert_eq!(
            format_location(from_recursive_call(&nested)).unwrap(),
            "at src/kv.rs:4:5"
        );
        assert_eq!(format_location(&[lock, runtime]), None);
    }
}
