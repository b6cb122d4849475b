//! What nodes print and read.

mod bytes;
mod catch_up;
pub(crate) mod lines;
mod much;
mod relayed;
mod terminal;
