//! Recognises the thread on which libtest runs a test.
//!
//! Libtest names that thread after the test, but any thread can have such a name. So this module also looks for
//! libtest's functions on the thread's call stack.

use std::sync::LazyLock;

use crate::harness::declare::is_test_executable;
use crate::os::functions::{Functions, callers};

/// The symbol of the function through which libtest calls every test, in both name mangling schemes. The function is
/// never inlined, because the standard library uses its frame to shorten backtraces.
const CALLERS: [&str; 2] = ["4test28___rust_begin_short_backtrace", "4test28__rust_begin_short_backtrace"];

/// The addresses of the libtest function that calls tests. `None` if the executable has no symbols.
static LIBTEST: LazyLock<Option<Functions>> = LazyLock::new(|| {
    let newer = Functions::named(CALLERS[0])?;
    if newer.exist() || cfg!(target_os = "macos") { Some(newer) } else { Functions::named(CALLERS[1]) }
});

/// The role of a thread under libtest.
pub(super) enum Role {
    /// Libtest runs the test with this name on the thread.
    Test(String),
    /// The thread runs no test, but belongs to a process that runs libtest.
    Helper,
    Unknown,
}

pub(super) fn role() -> Role {
    let current = std::thread::current();
    let name = current.name();
    if name == Some("main") {
        return Role::Unknown;
    }
    let name = name.filter(|name| is_path(name));
    let is_test = name.is_some_and(|name| {
        is_selected(name)
            || match &*LIBTEST {
                Some(libtest) => is_caller(libtest),
                None => is_test_executable(),
            }
    });
    match name {
        Some(name) if is_test => Role::Test(name.to_owned()),
        _ if LIBTEST.as_ref().is_some_and(Functions::exist) => Role::Helper,
        _ => Role::Unknown,
    }
}

/// Whether the calling thread is currently printing the error that its test has returned. Returns true if that cannot
/// be determined.
pub(super) fn prints_result() -> bool {
    // In the standard library, only `Termination::report` calls `attempt_print_to_stderr`.
    static PRINT: LazyLock<Option<Functions>> = LazyLock::new(|| Functions::named("23attempt_print_to_stderr"));
    PRINT.as_ref().filter(|print| print.exist()).is_none_or(is_caller)
}

fn is_caller(functions: &Functions) -> bool {
    callers().into_iter().any(|address| functions.contain(address))
}

/// Whether the command line selects this test by its exact name, as nextest does. If so, no symbol lookup is needed.
fn is_selected(name: &str) -> bool {
    selected().iter().any(|selected| selected == name)
}

/// Whether the command line selects this test and no other. If so, the exit status of the process is the test's
/// verdict.
pub(super) fn is_alone(name: &str) -> bool {
    selected() == [name]
}

fn selected() -> Vec<String> {
    exact_names(std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned()))
}

/// Returns the test filters in libtest's arguments if the arguments include `--exact`. Otherwise returns an empty list.
fn exact_names(mut arguments: impl Iterator<Item = String>) -> Vec<String> {
    const WITH_VALUE: [&str; 7] =
        ["--logfile", "--test-threads", "--skip", "--color", "--format", "--shuffle-seed", "-Z"];
    let (mut names, mut is_exact) = (Vec::new(), false);
    while let Some(argument) = arguments.next() {
        if WITH_VALUE.contains(&&*argument) {
            arguments.next();
        } else if argument.starts_with('-') {
            is_exact |= argument == "--exact";
        } else {
            names.push(argument);
        }
    }
    if is_exact { names } else { Vec::new() }
}

/// Whether `name` can be the path of a function.
fn is_path(name: &str) -> bool {
    name.chars().all(|c| !c.is_ascii() || c.is_ascii_alphanumeric() || "_:#".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_filters_are_names() {
        let names = |line: &str| exact_names(line.split(' ').map(str::to_owned));
        assert_eq!(names("--exact a::b --nocapture"), ["a::b"]);
        assert_eq!(names("a --test-threads 1 --skip c --format=terse b --exact"), ["a", "b"]);
        assert!(names("a::b --nocapture").is_empty());
    }

    #[test]
    fn a_thread_with_the_name_of_a_test_is_no_test() {
        assert!(matches!(role(), Role::Test(name) if name.ends_with("::a_thread_with_the_name_of_a_test_is_no_test")));
        let named = std::thread::Builder::new().name("store::another_test".to_owned());
        assert!(!named.spawn(|| matches!(role(), Role::Test(_))).unwrap().join().unwrap());
    }
}
