//! Files that are mapped into memory.

use std::io;
use std::os::fd::AsRawFd;

/// Maps a file into memory for the rest of this process's life. The file must not be truncated
/// afterwards.
pub(crate) fn map_file(file: &std::fs::File) -> io::Result<&'static [u8]> {
    let size = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;

    // SAFETY: this creates a new, private, read-only mapping, so it changes no existing memory.
    let start = unsafe {
        libc::mmap(
            std::ptr::null_mut(),
            size,
            libc::PROT_READ,
            libc::MAP_PRIVATE,
            file.as_raw_fd(),
            0,
        )
    };
    if start == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }

    // SAFETY: the mapping is never unmapped. Its content does not change, because linkers and
    // package managers replace program files instead of modifying them in place.
    Ok(unsafe { std::slice::from_raw_parts(start.cast(), size) })
}
