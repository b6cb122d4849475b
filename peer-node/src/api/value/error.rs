//! The error of the writer and the reader.

use std::fmt::Display;

/// Why a value cannot be encoded or decoded. This is usually the message of the value's own type.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ValueError(Box<str>);

impl ValueError {
    pub(super) fn new(message: impl Display) -> Self {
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
