//! The error of a request that can tell an abort from an unknown outcome.

use std::fmt::Display;

/// Why a request did not succeed, and whether it may still take effect.
///
/// Needs the feature `faults`.
///
/// `?` converts any error into an *unknown* outcome, which is always safe. Return
/// [`aborted`](Self::aborted) where the server says that it has rolled back. The check then also
/// finds reads of the aborted values.
///
/// ```no_run
/// # use peer::history::RequestError;
/// # async fn send(statement: &str) -> std::io::Result<String> { Ok(String::new()) }
/// async fn commit() -> Result<(), RequestError> {
///     match send("commit").await?.as_str() {
///         "committed" => Ok(()),
///         "serialization failure" => Err(RequestError::aborted("serialization failure")),
///         other => Err(other.into()),
///     }
/// }
/// ```
// This type does not implement `Display`. That permits the conversion from every type that does.
#[derive(Clone, Debug)]
pub struct RequestError {
    pub(super) is_aborted: bool,
    pub(super) why: String,
}

impl RequestError {
    /// Says that the request has not taken effect, and never will. A commit that timed out, or that
    /// lost its connection, is not aborted.
    pub fn aborted(why: impl Display) -> Self {
        Self {
            is_aborted: true,
            why: why.to_string(),
        }
    }
}

impl<E: Display> From<E> for RequestError {
    fn from(error: E) -> Self {
        Self {
            is_aborted: false,
            why: error.to_string(),
        }
    }
}
