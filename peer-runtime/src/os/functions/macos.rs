//! Finds functions of this Mach-O executable by their names.

use std::ffi::CStr;
use std::fs::File;

use super::macho;
use crate::os::find;

/// A set of functions of this executable, selected by name.
#[derive(Debug)]
pub struct Functions {
    parts: &'static [&'static str],
    exist: bool,
}

impl Functions {
    /// The functions whose mangled names contain one of `parts`.
    pub fn named(parts: &'static [&'static str]) -> Self {
        // The dynamic loader can only map an address to a name, so search the file.
        let file = std::env::current_exe().and_then(File::open);
        let names = file.ok().and_then(macho::symbol_names).unwrap_or_default();
        Self { parts, exist: parts.iter().any(|part| find(&names, part.as_bytes()).is_some()) }
    }

    /// Whether the executable is known to have at least one matching function.
    pub fn exist(&self) -> bool {
        self.exist
    }

    pub fn contain(&self, address: usize) -> bool {
        // SAFETY: `dladdr` never dereferences the address. The name that it returns is either null or a C string inside
        // a loaded executable or library.
        unsafe {
            let mut info: libc::Dl_info = std::mem::zeroed();
            libc::dladdr(std::ptr::without_provenance(address), &raw mut info) != 0
                && !info.dli_sname.is_null()
                && self.parts.iter().any(|part| CStr::from_ptr(info.dli_sname).to_string_lossy().contains(part))
        }
    }
}

/// Whether the mangled name of one of these functions contains one of `parts`.
pub fn name_contains(functions: &[usize], parts: &'static [&'static str]) -> bool {
    functions.iter().any(|function| Functions { parts, exist: true }.contain(*function))
}
