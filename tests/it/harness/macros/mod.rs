//! The code that the macros generate, among the lints and the names of a user's crate.

mod lints;
mod own_macros;
mod signatures;
