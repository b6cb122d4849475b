//! Parses the crash reports and the last words in the output of servers.

pub mod crashes;
pub(crate) mod last_words;
