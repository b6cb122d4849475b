//! Searches byte strings with the C library's `memmem`. Users build this crate without
//! optimization, so Rust code would be far slower.

/// Returns the offset of the first occurrence of `part` in `bytes`.
pub fn find_bytes(bytes: &[u8], part: &[u8]) -> Option<usize> {
    // SAFETY: both pointers are valid for their lengths.
    let found = unsafe {
        libc::memmem(
            bytes.as_ptr().cast(),
            bytes.len(),
            part.as_ptr().cast(),
            part.len(),
        )
    };
    (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
}
