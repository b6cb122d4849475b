//! Reads text that others wrote: the output of servers, and the errors of their clients.
//!
//! The failure of a test may quote an error of this crate, so the wording of those errors reaches `client_errors`, too.

pub(crate) mod backtrace;
pub(crate) mod client_errors;
pub(crate) mod error_value;
mod fields;
pub(crate) mod last_words;
pub(crate) mod log_lines;
pub(crate) mod logged_panic;
pub(crate) mod places;
pub(crate) mod printed_panic;
#[cfg(stacks)]
pub(crate) mod source_code;
