//! What a bundle says about the run of its attempt.

use super::revision::Revision;

#[derive(Default)]
pub struct RunFacts {
    pub executable: String,
    /// Whether the test gets another attempt.
    pub is_retried: bool,
    pub nextest_attempt: Option<usize>,
    pub revision: Option<Revision>,
    /// The output of `rustc --version` for the compiler that has built the test.
    pub toolchain: Option<&'static str>,
}

impl RunFacts {
    /// Names the commit and the toolchain, as far as they are known.
    pub(crate) fn build_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(revision) = &self.revision {
            lines.push(format!("commit: {revision}"));
        }
        if let Some(toolchain) = self.toolchain {
            lines.push(format!("toolchain: {toolchain}"));
        }
        lines
    }
}
