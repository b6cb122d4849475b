//! What nodes print and read.

mod bytes;
pub(crate) mod lines;
mod much;
mod relayed;
mod terminal;
