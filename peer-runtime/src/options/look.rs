//! The return types that a closure can use to report whether a condition holds.

use std::fmt;

/// The result of one check by [`eventually`](crate::eventually): `bool`, `Option<T>`, or
/// `Result<T, E>` whose error implements `Display`. These results mean "not yet": `false`, `None`,
/// `Err(_)`, and also `false` or `Err(_)` inside `Ok` or `Some`.
///
/// ```
/// use peer::Look;
/// assert_eq!(Some(3).found(), Ok(3));
/// assert_eq!(Err::<(), _>("2 of 3").found(), Err("2 of 3".to_owned()));
/// ```
#[diagnostic::on_unimplemented(
    message = "`eventually` cannot poll a closure that returns `{Self}`",
    note = "return a `bool`, an `Option`, or a `Result` whose error implements `Display`"
)]
pub trait Look {
    /// The value that [`eventually`](crate::eventually) returns.
    type Found;

    /// Returns the value if the attempt succeeded, or a description of the failure otherwise.
    fn found(self) -> Result<Self::Found, String>;
}

impl Look for bool {
    type Found = ();

    fn found(self) -> Result<(), String> {
        if self {
            Ok(())
        } else {
            Err("it returned `false`".to_owned())
        }
    }
}

impl<T> Look for Option<T> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.ok_or_else(|| "it returned `None`".to_owned())
    }
}

impl<T, E: fmt::Display> Look for Result<T, E> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.map_err(|error| error.to_string())
    }
}
