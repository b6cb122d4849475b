//! Searches bytes with the C library, which is fast in an unoptimized build, too.

pub(crate) fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    // SAFETY: the function reads only the two slices.
    let found = unsafe {
        libc::memmem(
            haystack.as_ptr().cast(),
            haystack.len(),
            needle.as_ptr().cast(),
            needle.len(),
        )
    };
    !found.is_null()
}
