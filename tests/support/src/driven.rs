//! Runs tests in processes of their own, and lists the processes of this machine.

use std::process::Command;
use std::sync::LazyLock;

use crate::process::{command, run, without_harness};

/// A command that runs an ignored test of the calling module in its own process and shows its
/// output.
///
/// Needed by tests that change state of the whole process, count its children or descriptors, or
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
        Some((_, module)) => format!("{module}::{test}"),
        None => test.to_owned(),
    }
}

/// The command of [`driven!`], for a test with its full name. Panics if there is no such test: a
/// run of no tests passes.
pub fn driven(test: &str) -> Command {
    select(command(std::env::current_exe().unwrap()), test)
}

/// Like [`driven()`], for a test that may take minutes on a busy machine.
pub fn driven_unhurried(test: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    without_harness(&mut command);
    select(command, test)
}

fn select(mut tests: Command, test: &str) -> Command {
    static IGNORED: LazyLock<String> = LazyLock::new(|| {
        run(command(std::env::current_exe().unwrap()).args(["--list", "--ignored"]))
            .passed()
            .stdout
    });
    assert!(
        IGNORED
            .lines()
            .any(|line| line.strip_suffix(": test") == Some(test)),
        "no ignored test is named `{test}`"
    );
    tests.args([
        "--ignored",
        "--exact",
        test,
        "--nocapture",
        "--test-threads=1",
    ]);
    tests
}

/// The value of an environment variable that the driving test sets.
pub fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: another test runs this one"))
}

/// The port that the driving test listens on.
pub fn driver_port() -> u16 {
    variable("PEER_TEST_PORT").parse().unwrap()
}

/// All processes of this machine, also those that are not reaped yet.
pub fn processes() -> Vec<u32> {
    let entries = std::fs::read_dir("/proc").unwrap();
    entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect()
}

/// The parent of a process, or `None` if the process does not exist.
pub fn parent(pid: u32) -> Option<u32> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The parent follows the name, which may contain any character, and the state.
    stat.rsplit_once(')')?
        .1
        .split_whitespace()
        .nth(1)?
        .parse()
        .ok()
}

pub fn children(of: u32) -> Vec<u32> {
    processes()
        .into_iter()
        .filter(|pid| parent(*pid) == Some(of))
        .collect()
}

pub fn descendants(of: u32) -> Vec<u32> {
    let children = children(of);
    children
        .iter()
        .copied()
        .chain(children.iter().flat_map(|child| descendants(*child)))
        .collect()
}
