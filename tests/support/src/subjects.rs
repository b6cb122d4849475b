//! Runs a *subject*: a test of `tests/fixtures`, which a test of `tests/it` starts in a process of
//! its own.
//!
//! A test needs a subject to see a failure, a report or the end of a process. It also needs one to
//! change the state of a whole process, to count its children or descriptors, or to kill its
//! keeper, because other tests run concurrently in its own process.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use crate::fixtures;
use crate::process::{command, run, without_harness};

/// A command that runs a subject in `tests/fixtures/under_libtest`, and shows its output. The
/// subject has the module path of the caller.
#[macro_export]
macro_rules! under_libtest {
    ($subject:expr) => {
        $crate::Harness::Libtest.subject(&$crate::test_name(module_path!(), &$subject))
    };
}

/// Like [`under_libtest!`], for a subject in `tests/fixtures/under_main`.
#[macro_export]
macro_rules! under_main {
    ($subject:expr) => {
        $crate::Harness::Main.subject(&$crate::test_name(module_path!(), &$subject))
    };
}

/// The harness of a subject. Each has one executable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harness {
    Libtest,
    /// `peer::main!()`.
    Main,
}

impl Harness {
    /// The name of the target in `tests/fixtures`.
    pub fn target(self) -> &'static str {
        match self {
            Self::Libtest => "under_libtest",
            Self::Main => "under_main",
        }
    }

    pub fn executable(self) -> PathBuf {
        fixtures::executable(self.target())
    }

    /// A command that runs the subject with this full name, within the time limit of [`command`].
    ///
    /// The subject inherits the working directory. Under cargo and nextest, that is the root of the
    /// repository. A user who runs copies of the executables may have no access to it.
    #[track_caller]
    pub fn subject(self, name: &str) -> Command {
        let mut command = command(self.executable());
        command.args(self.arguments(name));
        command
    }

    /// Like [`Self::subject`], but the child is the executable itself, and has only the time limit
    /// of [`run`].
    #[track_caller]
    pub fn subject_without_limit(self, name: &str) -> Command {
        let mut command = Command::new(self.executable());
        command.args(self.arguments(name));
        without_harness(&mut command);
        command
    }

    /// The arguments that make the executable run only this subject, and show its output. Panics if
    /// there is no such subject, because a run of no tests passes.
    #[track_caller]
    pub fn arguments(self, name: &str) -> [String; 4] {
        let is_listed = self.subjects().iter().any(|subject| subject == name);
        assert!(is_listed, "{} has no test `{name}`", self.target());
        ["--exact", name, "--nocapture", "--test-threads=1"].map(str::to_owned)
    }

    /// The full names of all subjects.
    pub fn subjects(self) -> &'static [String] {
        static UNDER_LIBTEST: OnceLock<Vec<String>> = OnceLock::new();
        static UNDER_MAIN: OnceLock<Vec<String>> = OnceLock::new();

        let subjects = match self {
            Self::Libtest => &UNDER_LIBTEST,
            Self::Main => &UNDER_MAIN,
        };
        subjects.get_or_init(|| {
            let listing = run(command(self.executable()).arg("--list")).passed();
            let lines = listing.stdout.lines();
            lines
                .filter_map(|line| line.strip_suffix(": test"))
                .map(str::to_owned)
                .collect()
        })
    }
}

/// The name that a harness gives to a test of `module`.
pub fn test_name(module: &str, test: &str) -> String {
    match module.split_once("::") {
        Some((_crate_name, module)) => format!("{module}::{test}"),
        None => test.to_owned(),
    }
}

/// The value of an environment variable that a test sets for its subject.
pub fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: another test runs this one"))
}

/// The port on which a test listens for its subject.
pub fn driver_port() -> u16 {
    variable("PEER_TEST_PORT").parse().unwrap()
}
