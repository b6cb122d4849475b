//! The result of one attempt to find out whether a program is ready.

use std::pin::Pin;

pub(super) enum Look {
    Ready,
    /// What the attempt found instead.
    NotYet(String),
    /// Another attempt would not help.
    Never {
        problem: String,
        hint: &'static str,
    },
    /// The attempt was interrupted.
    Ended,
}

/// Completes when no result is needed any more: the program or its scope has ended.
pub(super) type Interrupt<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;
