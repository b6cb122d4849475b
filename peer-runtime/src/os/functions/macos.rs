//! Reads the names of the functions and the constants of this Mach-O executable.

use std::ffi::CStr;

use crate::os::find;

/// Whether `text` is among the constants of this executable. Its debug information is in other
/// files.
pub fn has_constant(text: &str) -> bool {
    std::env::current_exe()
        .and_then(std::fs::read)
        .is_ok_and(|image| find(&image, text.as_bytes()).is_some())
}

/// Whether the mangled name of one of these functions contains one of `parts`.
pub fn name_contains(functions: &[usize], parts: &'static [&'static str]) -> bool {
    // SAFETY: `dladdr` never dereferences the address. The name that it returns is either null or a
    // C string inside a loaded executable or library.
    functions.iter().any(|address| unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        libc::dladdr(std::ptr::without_provenance(*address), &raw mut info) != 0
            && !info.dli_sname.is_null()
            && parts.iter().any(|part| {
                CStr::from_ptr(info.dli_sname)
                    .to_string_lossy()
                    .contains(part)
            })
    })
}
