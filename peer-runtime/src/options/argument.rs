//! Command line arguments in macros: strings, paths, and all types with `Display`.

use std::ffi::OsString;
use std::fmt::Display;

/// Wraps one command line argument that the user passes to a macro. The generated code calls
/// `os_string` on the wrapper. For a string or a path, that call resolves to the inherent method,
/// which keeps the value unchanged. For other values, it resolves to the method of [`Displayed`],
/// which formats them.
#[derive(Debug)]
pub struct Argument<T>(pub T);

impl<T: Into<OsString>> Argument<T> {
    /// Converts the value unchanged.
    pub fn os_string(self) -> OsString {
        self.0.into()
    }
}

/// See [`Argument`].
pub trait Displayed {
    /// Converts the value to its text.
    fn os_string(self) -> OsString;
}

impl<T: Display> Displayed for Argument<T> {
    fn os_string(self) -> OsString {
        self.0.to_string().into()
    }
}
