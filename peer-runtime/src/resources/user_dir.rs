//! The directory in which all test processes of a user meet.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};

use rustix::process::geteuid;

use crate::os::secure_dir;

/// The longest name of a socket in the directory.
const LONGEST_SOCKET_NAME: &str = "fixture-4194304-0123456789abcdef";

/// Returns `$XDG_RUNTIME_DIR/peer`, or `/tmp/peer-<uid>` if that cannot be created or belongs to
/// another user. It does not use `TMPDIR`, because all runs must find the same directory.
pub fn path() -> PathBuf {
    std::env::var_os("XDG_RUNTIME_DIR")
        .and_then(|session| create_in_runtime_dir(session.as_ref()))
        .unwrap_or_else(fallback_path)
}

/// Like [`path`], but short enough for the address of a socket. Only sockets leave a long
/// directory: a nested run that was given its own directory must not wait for the slots of the
/// outer run.
pub fn path_for_sockets() -> PathBuf {
    Some(path())
        .filter(|directory| fits_socket(directory))
        .unwrap_or_else(fallback_path)
}

fn create_in_runtime_dir(session: &Path) -> Option<PathBuf> {
    let is_own = |path: &Path| {
        path.symlink_metadata()
            .is_ok_and(|found| found.uid() == geteuid().as_raw())
    };
    Some(session.join("peer"))
        .filter(|path| path.is_absolute() && (secure_dir::create(path).is_ok() || is_own(path)))
}

fn fits_socket(directory: &Path) -> bool {
    SocketAddr::from_pathname(directory.join(LONGEST_SOCKET_NAME)).is_ok()
}

fn fallback_path() -> PathBuf {
    format!("/tmp/peer-{}", geteuid().as_raw()).into()
}

/// Opens or creates the directory. It must be private: another user who can write there could block
/// all tests.
pub fn create_or_open(directory: &Path) -> io::Result<()> {
    secure_dir::create_or_open(directory).map_err(|error| {
        let path = directory.display();
        io::Error::other(format!(
            "`{path}` must be a directory of this user with mode 700: set XDG_RUNTIME_DIR to \
             another directory ({error})"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_cannot_be_used_is_passed_over() {
        let session = std::env::temp_dir().join(peer_base::util::name::random_name("peer-session"));
        assert_eq!(create_in_runtime_dir(&session), None);
        secure_dir::create(&session).unwrap();
        let own = create_in_runtime_dir(&session).unwrap();
        assert_eq!(create_in_runtime_dir(&session).as_ref(), Some(&own));
        if geteuid().is_root() {
            std::os::unix::fs::chown(&own, Some(4711), None).unwrap();
            assert_eq!(create_in_runtime_dir(&session), None);
        } else {
            assert_eq!(create_in_runtime_dir(Path::new("/")), None);
        }
        std::fs::remove_dir_all(session).unwrap();
    }

    #[test]
    fn a_long_directory_has_no_room_for_a_socket() {
        assert!(fits_socket(&fallback_path()) && !fits_socket("/long".repeat(15).as_ref()));
    }
}
