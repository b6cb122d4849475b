//! The shared libraries of this process.

use std::ffi::{CStr, OsStr, c_int, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// Lists the shared libraries that this process has loaded, by the paths under which the loader
/// looked them up.
pub(crate) fn loaded_libraries() -> Vec<PathBuf> {
    let mut found: Vec<PathBuf> = Vec::new();
    // SAFETY: the callback runs on this thread before the call returns, and `found` outlives the
    // call.
    unsafe { libc::dl_iterate_phdr(Some(add_library), (&raw mut found).cast()) };
    // Leave out the vDSO, which the kernel provides and which is not a file.
    found.retain(|path| path.is_file());
    found
}

/// The `dl_iterate_phdr` callback. Adds the path of a loaded object to `found`, and skips the
/// executable, whose name is empty.
unsafe extern "C" fn add_library(
    info: *mut libc::dl_phdr_info,
    _: usize,
    found: *mut c_void,
) -> c_int {
    // SAFETY: the loader passes a valid `info`, whose name ends with a zero; `found` is what
    // `libraries` passed.
    unsafe {
        let name = CStr::from_ptr((*info).dlpi_name).to_bytes();
        if !name.is_empty() {
            (*found.cast::<Vec<PathBuf>>()).push(PathBuf::from(OsStr::from_bytes(name)));
        }
    }
    0
}
