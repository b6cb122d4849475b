//! Reserves names across all processes of one user. Each name is a file, which its owner locks with
//! `flock`.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::os::secure_dir;

#[derive(Debug)]
pub struct NameLease {
    path: PathBuf,
    _file: File,
}

impl NameLease {
    /// Reserves `name` until the lease is dropped. Fails with `AddrInUse` if the name is already
    /// held.
    pub fn acquire(name: &[u8]) -> io::Result<Self> {
        // `TMPDIR` is not used, because all runs must find the same directory.
        let uid = rustix::process::geteuid().as_raw();
        let folder = PathBuf::from(format!("/tmp/peer-names-{uid}"));
        secure_dir::create_or_open(&folder)?;

        // Hex-encode the name, since it may contain a slash and the file system may ignore case.
        let file_name: String = name.iter().map(|byte| format!("{byte:02x}")).collect();
        let path = folder.join(file_name);

        loop {
            let file = File::create(&path)?;
            match flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => {}
                Err(Errno::WOULDBLOCK) => return Err(Errno::ADDRINUSE.into()),
                Err(errno) => return Err(errno.into()),
            }

            // The previous holder may have removed the file between `create` and `flock`. In that
            // case, try again.
            let inode = file.metadata()?.ino();
            if fs::metadata(&path).is_ok_and(|current| current.ino() == inode) {
                return Ok(Self { path, _file: file });
            }
        }
    }
}

impl Drop for NameLease {
    /// Removes the file.
    ///
    /// Proof of ownership: this process holds the lock on the file, in a private directory. Only
    /// the holder of that lock removes the file, so the path still refers to it.
    fn drop(&mut self) {
        // A failed removal is harmless: the file is unlocked when it is closed, which frees the
        // name.
        let _ = fs::remove_file(&self.path);
    }
}
