//! Files that are mapped into memory.

use std::io;
use std::os::fd::AsRawFd;

/// Maps a file into the memory of this process, for as long as it lives. Nothing may shorten the file.
pub(crate) fn map_file(file: &std::fs::File) -> io::Result<&'static [u8]> {
    let size = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    // SAFETY: a new read-only mapping, which nothing removes. It is private, and linkers and package managers replace files
    // of programs instead of changing them.
    unsafe {
        let start = libc::mmap(std::ptr::null_mut(), size, libc::PROT_READ, libc::MAP_PRIVATE, file.as_raw_fd(), 0);
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(std::slice::from_raw_parts(start.cast(), size))
    }
}
