//! Runs tests in processes of their own. The *driving* test starts such a process, in which an
//! ignored test of the same executable runs as the *driven* test.

use std::process::Command;
use std::sync::LazyLock;

use crate::process::{command, run, without_harness};

/// A command that runs an ignored test of the calling module in its own process and shows its
/// output.
///
/// It is for tests that change state of the whole process, count its children or descriptors, or
/// kill its keeper: other tests run concurrently in this process.
///
/// The process has the time limit of [`command`]. With `unhurried` as second argument, it has only
/// that of [`run`].
#[macro_export]
macro_rules! driven {
    ($test:expr) => {
        $crate::driven(&$crate::test_name(module_path!(), &$test))
    };
    ($test:expr, unhurried) => {
        $crate::driven_unhurried(&$crate::test_name(module_path!(), &$test))
    };
}

/// The name that libtest gives to a test of `module`.
pub fn test_name(module: &str, test: &str) -> String {
    match module.split_once("::") {
        Some((_crate_name, module)) => format!("{module}::{test}"),
        None => test.to_owned(),
    }
}

/// The command of [`driven!`], for a test with its full name. Panics if there is no such test: a
/// run of no tests passes.
pub fn driven(test: &str) -> Command {
    select_test(command(std::env::current_exe().unwrap()), test)
}

/// Like [`driven()`], for a test that may take minutes on a busy machine.
pub fn driven_unhurried(test: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    without_harness(&mut command);
    select_test(command, test)
}

/// Adds the arguments that make a test executable run only this ignored test.
fn select_test(mut executable: Command, test: &str) -> Command {
    assert!(is_ignored_test(test), "no ignored test is named `{test}`");
    executable.args([
        "--ignored",
        "--exact",
        test,
        "--nocapture",
        "--test-threads=1",
    ]);
    executable
}

fn is_ignored_test(test: &str) -> bool {
    static LISTING: LazyLock<String> = LazyLock::new(|| {
        let mut executable = command(std::env::current_exe().unwrap());
        executable.args(["--list", "--ignored"]);
        run(&mut executable).passed().stdout
    });
    LISTING
        .lines()
        .any(|line| line.strip_suffix(": test") == Some(test))
}

/// The value of an environment variable that the driving test sets.
pub fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: another test runs this one"))
}

/// The port that the driving test listens on.
pub fn driver_port() -> u16 {
    variable("PEER_TEST_PORT").parse().unwrap()
}
