//! Searches bytes. Users build this crate without optimization, and the C library searches far faster.

/// The offset of `part`.
pub(crate) fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    // SAFETY: both pointers are valid for their lengths.
    let found = unsafe { libc::memmem(bytes.as_ptr().cast(), bytes.len(), part.as_ptr().cast(), part.len()) };
    (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
}
