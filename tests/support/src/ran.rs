//! Assertions about a command that has ended.

use std::process::Output;

/// The exit code of a test run in which a test has failed.
const FAILED_RUN_CODE: i32 = 101;

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct Ran {
    /// `None` if a signal has killed the command.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    pub fn new(output: &Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            code: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Standard output, then standard error.
    pub fn text(&self) -> String {
        format!("{}\n{}", self.stdout, self.stderr)
    }

    /// Asserts that the command succeeded. A test run whose filter matches no test does not count
    /// as a success.
    #[track_caller]
    pub fn passed(self) -> Self {
        assert_eq!(self.code, Some(0), "{}", self.text());
        assert!(
            !self.is_empty_run(),
            "the run selected no test:\n{}",
            self.text()
        );
        self
    }

    /// Asserts that a test run succeeded, and selected no test.
    #[track_caller]
    pub fn passed_without_tests(self) -> Self {
        assert!(
            self.code == Some(0) && self.is_empty_run(),
            "{:?}: {}",
            self.code,
            self.text()
        );
        self
    }

    /// Whether the output has summaries of test runs, and none of them counts a test.
    fn is_empty_run(&self) -> bool {
        let summaries: Vec<&str> = self
            .stdout
            .lines()
            .filter(|line| line.starts_with("test result: "))
            .collect();
        !summaries.is_empty()
            && summaries
                .iter()
                .all(|line| line.contains(" 0 passed; 0 failed; 0 ignored"))
    }

    /// Asserts that the command exited as a failed test run does.
    #[track_caller]
    pub fn failed(self) -> Self {
        assert_eq!(self.code, Some(FAILED_RUN_CODE), "{}", self.text());
        self
    }

    /// Asserts that all of `parts` were printed.
    #[track_caller]
    pub fn says(&self, parts: &[&str]) {
        says(self.text(), parts);
    }
}

/// Asserts that `text` contains all of `parts`.
#[track_caller]
pub fn says(text: impl ToString, parts: &[&str]) {
    let text = text.to_string();
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}
