//! Parses text that comes from outside this crate: the output of servers, and the error messages of their clients.
//!
//! `client_errors` must also handle the wording of this crate's own errors, because a test's failure message may quote
//! them.

pub mod crashes;
pub(crate) mod last_words;
