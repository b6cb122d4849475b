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
    pub fn acquire(name: &[u8]) -> io::Result<Self> {
        // Not in `TMPDIR`, because all runs must find the same directory.
        let folder = PathBuf::from(format!(
            "/tmp/peer-names-{}",
            rustix::process::geteuid().as_raw()
        ));
        secure_dir::create_or_open(&folder)?;
        // Hex-encode the name, since it may contain a slash and the file system may ignore case.
        let path = folder.join(
            name.iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>(),
        );
        loop {
            let file = File::create(&path)?;
            flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|error| {
                if error == Errno::WOULDBLOCK {
                    Errno::ADDRINUSE
                } else {
                    error
                }
            })?;
            // The previous holder may have removed the file between `create` and `flock`. In that
            // case, try again.
            let inode = file.metadata()?.ino();
            if fs::metadata(&path).is_ok_and(|now| now.ino() == inode) {
                return Ok(Self { path, _file: file });
            }
        }
    }
}

impl Drop for NameLease {
    fn drop(&mut self) {
        // A failed removal is harmless: the file is unlocked when it is closed, which frees the
        // name.
        let _ = fs::remove_file(&self.path);
    }
}
