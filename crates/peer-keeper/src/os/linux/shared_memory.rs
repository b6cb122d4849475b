//! Lists and removes System V shared memory.

use std::io;

use super::user;
use crate::os::procfs;

/// Returns the kernel's table of segments. It is empty if the kernel has no System V IPC.
pub(crate) fn segment_table() -> String {
    procfs::shared_memory().unwrap_or_default()
}

/// Removes the segment `id`, which the user `creator` has created.
pub(crate) fn remove_segment(id: i32, creator: u32) -> io::Result<()> {
    let remove = || {
        // SAFETY: `IPC_RMID` does not use the pointer.
        let result = unsafe { libc::shmctl(id, libc::IPC_RMID, std::ptr::null_mut()) };
        if result == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    };
    match remove() {
        // Root needs `CAP_SYS_ADMIN` for another user's segment, and lacks it in most containers.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            user::acting_as(creator, remove)
        }
        removed => removed,
    }
}
