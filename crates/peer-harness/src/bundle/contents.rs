//! Tells from its contents how much a file is worth to a bundle.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// How many bytes of a file show its kind. It counts as text if they contain no NUL byte.
const HEAD: u64 = 16 << 10;

/// Opens a file without blocking, since a node may have replaced it with a pipe.
pub(super) fn open(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(rustix::fs::OFlags::NONBLOCK.bits().cast_signed())
        .open(path)
}

/// Reads the next [`HEAD`] bytes.
pub(super) fn piece(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(HEAD as usize);
    file.take(HEAD).read_to_end(&mut bytes).map(|_| bytes)
}

/// Whether a file is binary, as the data files of a database are.
pub(super) fn is_data(path: &Path) -> bool {
    open(path)
        .and_then(|file| piece(&file))
        .is_ok_and(|head| head.contains(&0))
}

/// Compares two files. Their times would not do, because they miss a write within the clock tick of
/// a copy.
pub(super) fn are_equal(a: &Path, b: &Path) -> io::Result<bool> {
    let (a, b) = (open(a)?, open(b)?);
    loop {
        match (piece(&a)?, piece(&b)?) {
            (a, b) if a != b => return Ok(false),
            (a, _) if a.is_empty() => return Ok(true),
            _ => {}
        }
    }
}
