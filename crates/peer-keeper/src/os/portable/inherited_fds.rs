//! Closes the descriptors that a helper process has inherited by accident.

use super::spawn::open_descriptors;
use crate::os::BeforeMain;

/// Closes all inherited descriptors except the standard streams.
///
/// On macOS, a new pipe or socket gets its close-on-exec flag in a second step. A process that
/// another thread spawns in between inherits it, and keeps its reader from seeing the end.
pub fn close_inherited(_: &BeforeMain) {
    for fd in open_descriptors().unwrap_or_default() {
        if fd <= libc::STDERR_FILENO {
            continue;
        }

        // SAFETY: before `main`, no value owns an inherited descriptor. Those that Rust code has
        // opened in this process have the flag, and stay open.
        unsafe {
            let is_inherited = libc::fcntl(fd, libc::F_GETFD) & libc::FD_CLOEXEC == 0;
            if is_inherited {
                libc::close(fd);
            }
        }
    }
}
