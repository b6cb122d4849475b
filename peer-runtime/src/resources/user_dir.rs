//! The directory in which all test processes of a user meet.

use std::io;
use std::path::{Path, PathBuf};

use crate::os::secure_dir;

/// Returns `$XDG_RUNTIME_DIR/peer`, or `/tmp/peer-<uid>` if there is no such directory. It does not use `TMPDIR`, because
/// all runs must find the same directory.
pub fn path() -> PathBuf {
    let session = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let session = session.filter(|path| path.is_absolute() && path.is_dir());
    let user = rustix::process::geteuid().as_raw();
    session.map_or_else(|| format!("/tmp/peer-{user}").into(), |session| session.join("peer"))
}

/// Opens or creates the directory. It must be private: another user who can write there could block all tests.
pub fn open(directory: &Path) -> io::Result<()> {
    secure_dir::create_or_open(directory).map_err(|error| {
        let path = directory.display();
        io::Error::other(format!(
            "`{path}` must be a directory of this user with mode 700: set XDG_RUNTIME_DIR to another directory ({error})"
        ))
    })
}
