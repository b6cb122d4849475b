//! A short path to a file: a symbolic link in `/tmp`.
//!
//! It serves as the address of a Unix socket, which has room for only about 100 bytes.

use std::path::{self, Path, PathBuf};
use std::{fs, io};

use peer_base::text::unique_name;

pub(crate) struct ShortPath(PathBuf);

impl ShortPath {
    pub(crate) fn new(file: &Path) -> io::Result<Self> {
        // Use `/tmp` directly, since the path in `TMPDIR` may be too long.
        let link = Path::new("/tmp").join(unique_name::random_name(Some("peer-socket")));
        std::os::unix::fs::symlink(path::absolute(file)?, &link)?;
        Ok(Self(link))
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.clone()
    }
}

impl Drop for ShortPath {
    fn drop(&mut self) {
        // Fails if another process has removed it.
        let _ = fs::remove_file(&self.0);
    }
}
