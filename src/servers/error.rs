//! The error of this module.

use std::fmt;
use std::io::{self, Write};
use std::path::Path;

pub(super) type Result<T = ()> = std::result::Result<T, Error>;

/// Says why a server or a database is not available, or why a statement has failed. `Debug` shows
/// the same text as `Display`, with [secrets](crate::secrets) masked.
#[derive(Clone)]
pub struct Error(String);

impl Error {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub(super) fn file(verb: &str, path: &Path, error: &io::Error) -> Self {
        Self(format!("cannot {verb} `{}`: {error}", path.display()))
    }

    /// Adds a first line. Later callers of a failed shared function see only that line.
    pub(super) fn below(self, headline: impl fmt::Display) -> Self {
        Self(format!("{headline}\n{self}"))
    }

    /// Prints an error that comes too late for the report of its test.
    pub(super) fn print(&self) {
        // Without standard error, nobody can be told.
        let _ = writeln!(io::stderr(), "peer: {self}");
    }
}

impl From<crate::Error> for Error {
    fn from(error: crate::Error) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&crate::secrets::mask(&self.0))
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}
