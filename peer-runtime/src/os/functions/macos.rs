//! Reads the names of the functions and the constants of this Mach-O executable.

use std::ffi::CStr;

use crate::os::find_bytes;

/// Whether `text` is among the constants of this executable. The whole file can be searched,
/// because its debug information is in other files.
pub fn has_constant(text: &str) -> bool {
    std::env::current_exe()
        .and_then(std::fs::read)
        .is_ok_and(|image| find_bytes(&image, text.as_bytes()).is_some())
}

/// Whether the mangled name of one of these functions contains one of `parts`.
pub fn name_contains(functions: &[usize], parts: &'static [&'static str]) -> bool {
    functions
        .iter()
        .any(|address| function_name_contains(*address, parts))
}

fn function_name_contains(address: usize, parts: &[&str]) -> bool {
    // SAFETY: `dladdr` never dereferences the address. The name that it returns is either null or a
    // C string inside a loaded executable or library.
    let name = unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        let is_found = libc::dladdr(std::ptr::without_provenance(address), &raw mut info) != 0;
        if !is_found || info.dli_sname.is_null() {
            return false;
        }
        CStr::from_ptr(info.dli_sname).to_string_lossy()
    };

    parts.iter().any(|part| name.contains(part))
}
