//! Decides which tests would be missing from the run's page if this process ended now.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

/// A test or a hook that counts as failed if its process ends now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OpenTest {
    pub(super) name: String,
    pub(super) started: SystemTime,
    /// Whether it has already failed, and only its row is missing.
    pub(super) has_failed: bool,
    /// Whether its row would replace the verdict of an earlier row of this process.
    pub(super) follows_row: bool,
}

impl OpenTest {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            started: SystemTime::now(),
            has_failed: false,
            follows_row: false,
        }
    }
}

/// What a row of the run's page says about its test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowKind {
    /// An attempt has failed, and the test runs again in this process.
    Retried,
    Failed,
    /// The test has passed, or was skipped.
    NotFailed,
}

pub(super) enum OpenTests {
    /// The runner takes the exit status for the result of this test. So the test is open during its
    /// hooks, and even after it has passed. `None` once a failure is listed.
    OnlyTest(Option<OpenTest>),
    /// A test has one entry while it runs, and one for each failure that has no row yet.
    Several(Vec<OpenTest>),
}

impl OpenTests {
    /// `only_test` names the test of a process that its runner has started for that test alone.
    pub(super) fn new(only_test: Option<&str>) -> Self {
        match only_test {
            Some(name) => Self::OnlyTest(Some(OpenTest::new(name))),
            None => Self::Several(Vec::new()),
        }
    }

    pub(super) fn start(&mut self, name: &str) {
        if let Self::Several(entries) = self {
            entries.push(OpenTest::new(name));
        }
    }

    pub(super) fn end(&mut self, name: &str) {
        if let Self::Several(entries) = self {
            let is_running = |entry: &OpenTest| entry.name == name && !entry.has_failed;
            if let Some(index) = entries.iter().position(is_running) {
                entries.remove(index);
            }
        }
    }

    pub(super) fn fail(&mut self, name: &str) {
        if let Self::Several(entries) = self {
            entries.push(OpenTest {
                has_failed: true,
                ..OpenTest::new(name)
            });
        }
    }

    pub(super) fn add_row(&mut self, name: &str, kind: RowKind) {
        match self {
            // The failure of a hook stands for that of the test.
            Self::OnlyTest(test) if kind == RowKind::Failed => *test = None,
            Self::OnlyTest(Some(test)) if test.name == name => test.follows_row = true,
            Self::OnlyTest(_) => {}
            Self::Several(entries) => {
                for entry in entries.iter_mut().filter(|entry| entry.name == name) {
                    entry.follows_row = kind == RowKind::Retried;
                }
                if kind != RowKind::Failed {
                    return;
                }

                let is_failure = |entry: &OpenTest| entry.name == name && entry.has_failed;
                match entries.iter().position(is_failure) {
                    Some(index) => drop(entries.remove(index)),
                    // The test gets its row while it runs, because its process is about to end.
                    None => self.end(name),
                }
            }
        }
    }

    /// Whether this process runs one test, which has no row. A plain test that passes gets none.
    pub(super) fn lacks_row_of_only_test(&self) -> bool {
        matches!(self, Self::OnlyTest(Some(test)) if !test.follows_row)
    }

    /// Returns each open test once.
    pub(super) fn unfinished(&self) -> Vec<OpenTest> {
        let entries = match self {
            Self::OnlyTest(test) => test.as_slice(),
            Self::Several(entries) => entries,
        };

        let mut tests: Vec<OpenTest> = Vec::new();
        for entry in entries {
            if tests.iter().all(|test| test.name != entry.name) {
                tests.push(entry.clone());
            }
        }
        tests
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names of the open tests. A `+` marks one whose row would replace an earlier verdict.
    fn open(tests: &OpenTests) -> Vec<String> {
        let describe = |test: OpenTest| test.name + if test.follows_row { "+" } else { "" };
        tests.unfinished().into_iter().map(describe).collect()
    }

    #[test]
    fn a_pass_closes_a_test_at_once_and_a_failure_only_with_its_row() {
        let mut tests = OpenTests::new(None);
        tests.start("passes");
        tests.start("fails");
        tests.fail("fails");
        assert_eq!(open(&tests), ["passes", "fails"]);

        tests.end("passes");
        tests.end("fails");
        assert_eq!(open(&tests), ["fails"]);
        assert!(tests.unfinished()[0].has_failed);
        tests.add_row("fails", RowKind::Failed);
        assert!(open(&tests).is_empty());
    }

    #[test]
    fn a_retry_continues_its_test_and_a_further_round_does_not() {
        let mut tests = OpenTests::new(None);
        tests.start("a");
        tests.add_row("a", RowKind::Retried);
        assert_eq!(open(&tests), ["a+"]);

        tests.fail("a");
        tests.add_row("a", RowKind::Failed);
        assert_eq!(open(&tests), ["a"]);
    }

    #[test]
    fn the_only_test_stays_open_until_a_failure_is_listed() {
        let mut tests = OpenTests::new(Some("a"));
        tests.start("init");
        assert_eq!(open(&tests), ["a"]);
        assert!(tests.lacks_row_of_only_test());

        tests.end("a");
        tests.add_row("a", RowKind::NotFailed);
        assert_eq!(open(&tests), ["a+"]);
        assert!(!tests.lacks_row_of_only_test());

        tests.add_row("end", RowKind::Failed);
        assert!(open(&tests).is_empty() && !tests.lacks_row_of_only_test());
    }
}
