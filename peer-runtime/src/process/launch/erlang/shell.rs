//! Arguments that pass through a shell.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

/// One word for a shell. The spawn refuses a NUL byte.
pub(super) fn quoted(word: &OsStr) -> OsString {
    shlex::bytes::try_quote(word.as_bytes()).map_or_else(|_| word.into(), |word| OsStr::from_bytes(&word).into())
}
