//! Masks secrets in everything that this library writes.
//!
//! A process has one set of secrets, which only grows. Output and values are stored unchanged, so
//! that a test reads the real ones. Text is masked when it is written, and before any change that
//! would leave a part of a secret unrecognizable.

mod passwords;
mod set;
mod spelling;
#[cfg(test)]
mod tests;
mod urls;
mod words;

use std::borrow::Cow;
use std::ffi::OsStr;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

pub use self::set::{Secret, Secrets};
use crate::util::mutex::Mutex;

/// How many bytes on each side of a cut must be searched to find a secret that spans the cut.
pub const CUT_CONTEXT_BYTES: usize = 4 << 10;

static KNOWN: LazyLock<Mutex<Arc<Secrets>>> =
    LazyLock::new(|| Mutex::new(Arc::new(Secrets::from_iter(passwords_in_environment()))));

fn passwords_in_environment() -> impl Iterator<Item = Secret> {
    std::env::vars_os().flat_map(|(name, value)| passwords::in_variable(&name, &value))
}

/// Returns the secrets that this process knows now.
pub fn known() -> Arc<Secrets> {
    Arc::clone(&KNOWN.lock())
}

pub fn add(secrets: impl IntoIterator<Item = Secret>) {
    for secret in secrets {
        Arc::make_mut(&mut KNOWN.lock()).insert(secret);
    }
}

pub fn add_password(password: &str) {
    add([Secret::password(password)]);
}

/// Adds the passwords in the variables of this process, which a test may have changed.
pub fn add_from_environment() {
    add(passwords_in_environment());
}

/// Adds the passwords in a variable of a peer.
pub fn add_from_variable(name: &OsStr, value: &OsStr) {
    add(passwords::in_variable(name, value));
}

/// Adds the passwords in the arguments of a peer.
pub fn add_from_arguments(arguments: &[impl AsRef<OsStr>]) {
    add(passwords::in_arguments(arguments));
}

/// Replaces the known secrets, and the password of any URL, with `***`. The result is borrowed only
/// if `text` has no secret.
pub fn mask(text: &str) -> Cow<'_, str> {
    known().mask(text)
}

/// Returns the range of a secret in `bytes` that contains or touches the offset `cut`. Touching
/// counts, because the password of a URL is recognized only by the `:` and the `@` around it.
pub(super) fn find_at_cut(bytes: &[u8], cut: usize) -> Option<Range<usize>> {
    let start = cut.saturating_sub(CUT_CONTEXT_BYTES);
    let end = bytes.len().min(cut + CUT_CONTEXT_BYTES);
    let nearby = bytes.get(start..end)?;

    known()
        .find(nearby)
        .into_iter()
        .map(|found| start + found.start..start + found.end)
        .find(|found| (found.start..=found.end).contains(&cut))
}
