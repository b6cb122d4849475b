//! Prepares the text of other programs and of users for errors and reports.

pub mod sanitize;
pub mod secrets;
pub mod truncate;
pub mod utf8;
