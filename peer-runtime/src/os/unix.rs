//! The code that the Linux back end and the portable back end share.

mod addresses;
mod search;
mod terminate;

pub(crate) use addresses::addresses;
#[cfg(hosts)]
pub(crate) use addresses::interfaces;
pub use search::contains;
pub use terminate::{defer_signals, die_of};
