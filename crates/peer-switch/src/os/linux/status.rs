//! Converts the return values of C functions to results.

use std::ffi::c_long;
use std::io;

/// Returns the error in `errno` if `status` is negative. Call it right after the C function, before
/// anything else can change `errno`.
pub(super) fn check_status(status: impl Into<c_long>) -> io::Result<()> {
    if status.into() < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
