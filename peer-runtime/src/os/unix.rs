//! The code that the Linux back end and the portable back end share.

pub(crate) mod accounts;
mod addresses;
pub(crate) mod foreign_tree;
mod search;
mod terminate;

pub(crate) use addresses::addresses;
#[cfg(hosts)]
pub(crate) use addresses::interfaces;
pub use search::contains;
pub use terminate::{defer_signals, die_of};
