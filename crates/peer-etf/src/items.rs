//! Reads lists, strings, binaries and tuples as sequences of items.

use super::reader::Token;

/// The remaining items of a sequence that is being deserialized.
pub(super) enum Items<'a> {
    Terms(usize),
    Bytes(&'a [u8]),
}

impl<'a> Items<'a> {
    /// Returns the items of a list, a string or a binary. A tuple is accepted only if the target type has a fixed
    /// length (`is_fixed`).
    pub(super) fn of(token: &Token<'a>, is_fixed: bool) -> Option<Self> {
        match *token {
            Token::Tuple(items) if is_fixed => Some(Self::Terms(items)),
            Token::List(items) => Some(Self::Terms(items)),
            Token::Nil => Some(Self::Terms(0)),
            Token::Text(bytes) | Token::Binary(bytes) => Some(Self::Bytes(bytes)),
            _ => None,
        }
    }

    pub(super) fn left(&self) -> usize {
        match self {
            Self::Terms(left) => *left,
            Self::Bytes(bytes) => bytes.len(),
        }
    }
}
