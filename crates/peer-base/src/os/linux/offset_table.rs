//! Writes to the executable's global offset table, through which its code calls the functions of
//! other libraries.

use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::slice;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The addresses of the first segment of this kind.
///
/// # Safety
/// The loader has provided `info`.
pub(super) unsafe fn segment_addresses(
    info: &libc::dl_phdr_info,
    kind: u32,
) -> Option<Range<usize>> {
    // SAFETY: the loader describes its own list of headers.
    let headers = unsafe { slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()) };
    let header = headers.iter().find(|header| header.p_type == kind)?;
    let start = info.dlpi_addr as usize + header.p_vaddr as usize;
    Some(start..start + header.p_memsz as usize)
}

/// Makes the calls through `slot` reach `function`. Returns false if the slot cannot be made
/// writable.
///
/// # Safety
/// `slot` is the address of an entry of the table, and `function` has the type of the function in
/// that entry.
pub(super) unsafe fn write_slot(slot: usize, function: usize) -> bool {
    unsafe extern "C" fn first(
        info: *mut libc::dl_phdr_info,
        _: usize,
        found: *mut c_void,
    ) -> c_int {
        // SAFETY: the loader passes a valid `info`, and `found` is the pointer that `write_slot`
        // passed to it.
        unsafe {
            *found.cast() = segment_addresses(&*info, libc::PT_GNU_RELRO).unwrap_or_default()
        };
        // The first object is the executable.
        1
    }
    let mut relro = Range::<usize>::default();
    // SAFETY: `relro` outlives the iteration. The slot is aligned, and is made writable before it
    // is written.
    unsafe {
        libc::dl_iterate_phdr(Some(first), (&raw mut relro).cast());
        let size = libc::sysconf(libc::_SC_PAGESIZE).unsigned_abs() as usize;
        // The loader has made the pages of the RELRO segment read-only, except for a partial page
        // at its end.
        let is_protected = (relro.start / size * size..relro.end / size * size).contains(&slot);
        let protect = |rights| {
            !is_protected || libc::mprotect((slot / size * size) as *mut c_void, size, rights) == 0
        };
        let is_writable = protect(libc::PROT_READ | libc::PROT_WRITE);
        if is_writable {
            AtomicUsize::from_ptr(slot as *mut usize).store(function, Ordering::SeqCst);
            protect(libc::PROT_READ);
        }
        is_writable
    }
}
