//! Collects the facts by which the thread of a test is recognised.
//!
//! Libtest names that thread after the test, but any thread can have such a name. So this module also looks for
//! libtest's functions on the thread's call stack.

use std::sync::LazyLock;

use peer_base::diag::libraries::libtest;
use peer_runtime::os::functions::{Functions, callers, has_symbols};

use super::role::{Facts, Libtest, Role, decide};
use crate::declare::is_test_executable;

/// The copies of the function through which libtest calls tests.
static CALLER: LazyLock<Functions> = LazyLock::new(|| Functions::named(libtest::CALLER));

static LIBTEST: LazyLock<Libtest> = LazyLock::new(|| match () {
    () if CALLER.exist() => Libtest::Known,
    () if Functions::named(libtest::RUNNERS).exist() => Libtest::Unrecognised,
    () if has_symbols() => Libtest::Absent,
    () => Libtest::NoSymbols,
});

/// Returns the role of the calling thread.
pub(super) fn role() -> Role {
    role_of(std::thread::current().name(), is_in_test)
}

/// Returns the role of another thread, which the main thread has started.
pub(super) fn role_of_founder(name: Option<&str>) -> Role {
    role_of(name, knows_libtest)
}

fn role_of(name: Option<&str>, is_called_by_libtest: impl FnOnce() -> bool) -> Role {
    let name = name.filter(|name| is_path(name));
    match name {
        Some("main") => Role::Unknown,
        Some(name) if is_selected(name) => Role::Test,
        _ => decide(Facts {
            libtest: *LIBTEST,
            is_named_like_test: name.is_some(),
            is_called_by_libtest: name.is_some() && is_called_by_libtest(),
            has_peer_tests: is_test_executable(),
        }),
    }
}

/// Whether libtest's call of a test is on the stack of the calling thread.
pub(super) fn is_in_test() -> bool {
    is_caller(&CALLER)
}

pub(super) fn knows_libtest() -> bool {
    CALLER.exist()
}

pub(super) fn may_have_libtest() -> bool {
    *LIBTEST != Libtest::Absent
}

/// Whether the calling thread is currently printing the error that its test has returned. Returns true if that cannot
/// be determined.
pub(super) fn prints_result() -> bool {
    static PRINT: LazyLock<Functions> = LazyLock::new(|| Functions::named(libtest::PRINTS_RESULT));
    !PRINT.exist() || is_caller(&PRINT)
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
        assert_eq!(role(), Role::Test);
        let named = std::thread::Builder::new().name("store::another_test".to_owned());
        assert_eq!(named.spawn(role).unwrap().join().unwrap(), Role::Helper);
    }
}
