//! The result of one attempt to find out whether a program is ready.

use std::pin::Pin;

pub(super) enum Look {
    Ready,
    /// The program is not ready yet. The string describes what the attempt found.
    NotYet(String),
    /// The check has failed permanently, so another attempt would not help.
    Never {
        problem: String,
        hint: &'static str,
    },
    /// The attempt was interrupted.
    Ended,
}

/// A future that completes when the result of the check is no longer needed, because the program or its scope has
/// ended.
pub(super) type Interrupt<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;
