//! Arguments that pass through a shell.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

/// Quotes `word` as a single shell word. A word with a NUL byte is returned unchanged, because spawning rejects it
/// later.
pub(super) fn quoted(word: &OsStr) -> OsString {
    shlex::bytes::try_quote(word.as_bytes()).map_or_else(|_| word.into(), |word| OsStr::from_bytes(&word).into())
}
