//! Searches bytes with the C library, which is fast even when this crate is built without
//! optimization.

pub fn contains_text(bytes: &[u8], wanted: &str) -> bool {
    // SAFETY: both pointers are valid for their lengths, and `memmem` only reads.
    !unsafe {
        libc::memmem(
            bytes.as_ptr().cast(),
            bytes.len(),
            wanted.as_ptr().cast(),
            wanted.len(),
        )
    }
    .is_null()
}
