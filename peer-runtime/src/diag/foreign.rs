//! Reads text that others wrote: the output of servers, and the errors of their clients.
//!
//! No other module looks for words in a text, and this one is never given a text of this crate.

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
