//! Stubs that replace the `term` module when the `erlang` feature is disabled.

use serde::{Deserialize, Serialize};

#[derive(Debug, thiserror::Error)]
#[error("Erlang terms need the feature `erlang`")]
pub struct InvalidTerm;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Term {}

pub fn append<T: ?Sized>(_: &T, _: &mut Vec<u8>) -> Result<(), InvalidTerm> {
    Err(InvalidTerm)
}

pub(crate) use append as append_owned;

pub fn decode<T>(_: &[u8]) -> Result<T, InvalidTerm> {
    Err(InvalidTerm)
}
