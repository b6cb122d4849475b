//! Finds functions of this Mach-O executable by their names, through the dynamic loader.

use std::ffi::CStr;

/// A set of functions of this executable, selected by name.
#[derive(Debug)]
pub(crate) struct Functions(&'static str);

impl Functions {
    /// The functions whose mangled names contain `part`.
    pub(crate) fn named(part: &'static str) -> Option<Self> {
        Some(Self(part))
    }

    /// Whether the executable is known to have a matching function. Always false here, since dyld can only map an
    /// address to a name.
    pub(crate) fn exist(&self) -> bool {
        false
    }

    pub(crate) fn contain(&self, address: usize) -> bool {
        // SAFETY: `dladdr` never dereferences the address. The name that it returns is either null or a C string inside
        // a loaded executable or library.
        unsafe {
            let mut info: libc::Dl_info = std::mem::zeroed();
            libc::dladdr(std::ptr::without_provenance(address), &raw mut info) != 0
                && !info.dli_sname.is_null()
                && CStr::from_ptr(info.dli_sname).to_string_lossy().contains(self.0)
        }
    }
}
