//! Stubs that replace the `term` module when the `erlang` feature is disabled.

use serde::{Deserialize, Serialize};

const MISSING: &str = "Erlang terms need the feature `erlang`";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Term {}

pub fn append<T: ?Sized>(_: &T, _: &mut Vec<u8>) -> Result<(), String> {
    Err(MISSING.to_owned())
}

pub(crate) use append as append_owned;

pub fn decode<T>(_: &[u8]) -> Result<T, String> {
    Err(MISSING.to_owned())
}
