//! Decides whether libtest runs a test on a thread. The decision is the same on every platform.
//!
//! The symbols of the executable show whether libtest has called the thread's function. In a stripped executable, a
//! thread counts as a test if its name looks like a Rust path and the executable has a `#[peer_test]`. If a new version
//! of Rust renames libtest's function, the run prints a warning, and the name alone decides. The peers of other threads
//! belong to the whole executable, so their crash still fails the run.
//!
//! A thread that `--exact` names is a test in any executable.

/// What the symbols of the executable say about libtest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Libtest {
    /// The executable has the function through which libtest calls tests.
    Known,
    /// The executable has libtest, but not that function.
    Unrecognised,
    Absent,
    /// The executable is stripped.
    NoSymbols,
}

/// What is known about a thread other than the main thread.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub(super) libtest: Libtest,
    /// Whether the thread's name can be the path of a function.
    pub(super) is_named_like_test: bool,
    /// Whether the function through which libtest calls tests is on the thread's stack.
    pub(super) is_called_by_libtest: bool,
    pub(super) has_peer_tests: bool,
}

/// The role of a thread under libtest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Libtest runs a test on the thread. The thread has the name of that test.
    Test,
    /// The thread counts as a test only because of its name, since libtest was not recognised.
    PresumedTest,
    /// The thread runs no test, but belongs to a process that runs libtest.
    Helper,
    Unknown,
}

impl Role {
    pub(super) fn is_test(self) -> bool {
        matches!(self, Self::Test | Self::PresumedTest)
    }
}

/// The first matching rule wins.
pub(super) fn decide(facts: Facts) -> Role {
    let Facts { libtest, is_named_like_test, is_called_by_libtest, has_peer_tests } = facts;
    match libtest {
        _ if is_named_like_test && is_called_by_libtest => Role::Test,
        Libtest::NoSymbols if is_named_like_test && has_peer_tests => Role::Test,
        Libtest::Unrecognised if is_named_like_test => Role::PresumedTest,
        Libtest::Known | Libtest::Unrecognised => Role::Helper,
        Libtest::Absent | Libtest::NoSymbols => Role::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(libtest: Libtest) -> Facts {
        Facts { libtest, is_named_like_test: true, is_called_by_libtest: false, has_peer_tests: true }
    }

    #[test]
    fn the_stack_decides_if_libtest_is_known() {
        assert_eq!(decide(Facts { is_called_by_libtest: true, ..named(Libtest::Known) }), Role::Test);
        assert_eq!(decide(named(Libtest::Known)), Role::Helper);
        assert_eq!(decide(named(Libtest::Absent)), Role::Unknown);
    }

    #[test]
    fn the_name_decides_in_a_stripped_executable_with_peer_tests() {
        let stripped = named(Libtest::NoSymbols);
        assert_eq!(decide(stripped), Role::Test);
        assert_eq!(decide(Facts { has_peer_tests: false, ..stripped }), Role::Unknown);
        assert_eq!(decide(Facts { is_named_like_test: false, ..stripped }), Role::Unknown);
    }

    #[test]
    fn every_thread_is_watched_if_libtest_is_unrecognised() {
        let unrecognised = Facts { has_peer_tests: false, ..named(Libtest::Unrecognised) };
        assert_eq!(decide(unrecognised), Role::PresumedTest);
        assert_eq!(decide(Facts { is_named_like_test: false, ..unrecognised }), Role::Helper);
    }
}
