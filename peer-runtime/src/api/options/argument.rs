//! Command line arguments in macros: strings, paths, and all types with `Display`.

use std::ffi::OsString;
use std::fmt::Display;

/// One argument. The method of this type passes a string or a path unchanged. Other values have that method from
/// [`Displayed`] only, which passes their text.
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
