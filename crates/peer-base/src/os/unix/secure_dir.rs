//! Directories that only this user can enter.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

/// All rights for the user, none for others.
pub const MODE: u32 = 0o700;
/// The rights of the group and of all other users.
const RIGHTS_OF_OTHERS: u32 = 0o077;

pub fn create(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(MODE).create(path)
}

/// Creates a private directory, or accepts an existing directory if only this user can access it.
pub fn create_or_open(path: &Path) -> io::Result<()> {
    match create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && is_secure(path) => Ok(()),
        created => created,
    }
}

/// Whether `path` is a directory, not a link, that belongs to this user and that others cannot
/// enter.
pub fn is_secure(path: &Path) -> bool {
    is_own(path) && fs::metadata(path).is_ok_and(|metadata| metadata.mode() & RIGHTS_OF_OTHERS == 0)
}

/// Whether `path` is a directory, not a link, that belongs to this user.
pub fn is_own(path: &Path) -> bool {
    let own_uid = rustix::process::geteuid().as_raw();
    fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == own_uid)
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use rand::RngExt;
    use rand::rand_core::UnwrapErr;

    use super::*;
    use crate::util::random::SysRng;

    #[test]
    fn only_a_directory_of_this_user_alone_is_private() {
        let suffix = UnwrapErr(SysRng).random::<u64>();
        let folder = std::env::temp_dir().join(format!("peer-private-{suffix:x}"));
        let own = folder.join("own");
        create(&folder).unwrap();
        create_or_open(&own).unwrap();
        create_or_open(&own).unwrap();
        assert!(create(&own).is_err());

        symlink(&own, folder.join("link")).unwrap();
        assert!(create_or_open(&folder.join("link")).is_err());

        fs::set_permissions(&own, Permissions::from_mode(0o770)).unwrap();
        assert!(create_or_open(&own).is_err());

        // Test a directory of another user. Root can create one with `chown`, and any other user
        // can use `/`, which root owns.
        if rustix::process::geteuid().is_root() {
            fs::set_permissions(&own, Permissions::from_mode(MODE)).unwrap();
            std::os::unix::fs::chown(&own, Some(4711), None).unwrap();
            assert!(!is_secure(&own));
        } else {
            assert!(!is_secure(Path::new("/")));
            assert!(!is_own(Path::new("/")));
        }
        fs::remove_dir_all(&folder).unwrap();
    }
}
