//! The terms that can be read as a sequence.

use super::reader::Token;

/// The items that are left.
pub(super) enum Items<'a> {
    Terms(usize),
    Bytes(&'a [u8]),
}

impl<'a> Items<'a> {
    /// The items of a list, a string or a binary. A tuple counts only where the length is fixed.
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
