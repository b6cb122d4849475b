//! Recognises errors that are only symptoms of an earlier failure, so that the test's report can
//! point to the real cause.

/// Errors that follow from an earlier panic in the same process.
const CONSEQUENCES_OF_PANICS: [&str; 5] = [
    "PoisonError",
    "poisoned",
    "SendError",
    "RecvError",
    "JoinError",
];

/// The phrases with which clients report that they have no connection to the server.
const LOST_CONNECTION_PHRASES: [&str; 11] = [
    "connection",
    "to connect",
    "connect error",
    "connecterror",
    "(connect",
    "broken pipe",
    "brokenpipe",
    "closed",
    " eof",
    "unexpectedeof",
    "end of file",
];

/// Whether `text` says that a client has no connection to its server.
pub fn is_lost_connection(text: &str) -> bool {
    let text = text.to_lowercase();
    LOST_CONNECTION_PHRASES
        .iter()
        .any(|phrase| text.contains(phrase))
}

/// Whether the error in `text` is a consequence of an earlier panic.
pub fn is_consequence_of_panic(text: &str) -> bool {
    CONSEQUENCES_OF_PANICS
        .iter()
        .any(|error| text.contains(error))
}

pub fn is_poisoned_lock(text: &str) -> bool {
    text.contains("PoisonError")
}

/// Whether `text` mentions `name`, which may also be a source location. A match does not count if a
/// letter or a digit follows it.
pub fn mentions(text: &str, name: &str) -> bool {
    text.match_indices(name)
        .any(|(start, _)| !text[start + name.len()..].starts_with(char::is_alphanumeric))
}
