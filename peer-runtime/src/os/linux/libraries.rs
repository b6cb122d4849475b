//! The shared libraries of this process.

use std::ffi::{CStr, OsStr, c_int, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// Lists the shared libraries that this process has loaded, by the paths under which the loader
/// looked them up.
pub(crate) fn loaded_libraries() -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = Vec::new();
    // SAFETY: the callback runs on this thread before the call returns, and `paths` outlives the
    // call.
    unsafe { libc::dl_iterate_phdr(Some(add_library), (&raw mut paths).cast()) };

    // Leave out the vDSO, which the kernel provides and which is not a file.
    paths.retain(|path| path.is_file());
    paths
}

/// The `dl_iterate_phdr` callback. Adds the path of a loaded object to `paths`, and skips the
/// executable, whose name is empty.
unsafe extern "C" fn add_library(
    info: *mut libc::dl_phdr_info,
    _: usize,
    paths: *mut c_void,
) -> c_int {
    // SAFETY: the loader passes a valid `info`, whose name ends with a zero; `paths` is what
    // `loaded_libraries` passed.
    unsafe {
        let name = CStr::from_ptr((*info).dlpi_name).to_bytes();
        if !name.is_empty() {
            let paths = &mut *paths.cast::<Vec<PathBuf>>();
            paths.push(PathBuf::from(OsStr::from_bytes(name)));
        }
    }

    // Any other value would end the iteration.
    0
}
