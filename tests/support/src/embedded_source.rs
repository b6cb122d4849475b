//! Finds the source locations that a report must name, without reading the repository.

/// A source file whose text is part of the executable.
pub struct EmbeddedSource {
    /// The end of the file's path, as reports show it.
    pub path: &'static str,
    pub text: &'static str,
}

impl EmbeddedSource {
    /// Returns `PATH:LINE` for the first line that contains `code`.
    #[track_caller]
    pub fn location(&self, code: &str) -> String {
        let Some(index) = self.text.lines().position(|line| line.contains(code)) else {
            panic!("{} lacks `{code}`", self.path);
        };
        format!("{}:{}", self.path, index + 1)
    }
}
