//! Scopes: what ends with one, and what takes one down.

mod causes;
pub(crate) mod crash;
mod expected_exits;
mod survivors;
