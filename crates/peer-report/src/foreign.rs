//! Parses text that other programs have written: the output of servers, and the error messages of their clients.

pub mod backtraces;
pub mod client_errors;
pub mod fields;
pub mod log_groups;
pub mod log_lines;
pub mod logged_panic;
pub mod places;
pub mod printed_panic;
