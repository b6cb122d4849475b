//! Changes the limit on the size of another process's core file.

use peer_base::os::processes::checked_pid;
use rustix::process::{Resource, getrlimit, prlimit};

/// Gives a process the limit that the user has chosen for this one. That is usually 0, so the kernel
/// writes no second core file.
pub(crate) fn reset_core_limit(pid: u32) {
    if let Ok(pid) = checked_pid(pid) {
        // After an error, the limit only stays as it is.
        let _ = prlimit(Some(pid), Resource::Core, getrlimit(Resource::Core));
    }
}
