//! The error of the writer and the reader.

use std::cell::Cell;
use std::fmt::Display;

thread_local! {
    static CREATED_ERRORS: Cell<usize> = const { Cell::new(0) };
}

/// Returns how many errors this thread has created, including those that a type has discarded.
pub(super) fn count_on_this_thread() -> usize {
    CREATED_ERRORS.get()
}

/// Why a value cannot be encoded or decoded. This is usually the message of the value's own type.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ValueError(Box<str>);

impl ValueError {
    pub(super) fn new(message: impl Display) -> Self {
        CREATED_ERRORS.set(CREATED_ERRORS.get().wrapping_add(1));
        Self(message.to_string().into())
    }
}

impl serde::ser::Error for ValueError {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message)
    }
}

impl serde::de::Error for ValueError {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message)
    }
}

pub(super) type Result<T> = std::result::Result<T, ValueError>;
