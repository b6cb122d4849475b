//! The code that the macros generate, among the lints and the names of a user's crate.

#[cfg(unix)] // Needs the rust-analyzer of Debian.
mod editor;
mod lints;
mod own_macros;
mod signatures;
