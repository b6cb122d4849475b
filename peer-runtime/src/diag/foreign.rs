//! Parses text that comes from outside this crate: the output of servers, and the error messages of their clients.
//!
//! A test failure may quote an error of this crate, so `client_errors` also sees the wording of this crate's errors.

pub(crate) mod client_errors;
#[cfg(feature = "test")]
pub(crate) mod error_value;
#[cfg(feature = "test")]
mod fields;
pub(crate) mod last_words;
#[cfg(feature = "test")]
pub(crate) mod log_lines;
#[cfg(feature = "test")]
pub(crate) mod logged_panic;
#[cfg(feature = "test")]
pub(crate) mod places;
pub(crate) mod printed_panic;
