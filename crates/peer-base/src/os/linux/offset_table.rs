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
    // SAFETY: `sysconf` accepts any name.
    let page_size = unsafe { libc::sysconf(libc::_SC_PAGESIZE) }.unsigned_abs() as usize;
    let page_start = |address: usize| address / page_size * page_size;
    let page = page_start(slot) as *mut c_void;

    // The loader has made the pages of the RELRO segment read-only, except for a partial page at
    // its end.
    let relro = relro_addresses();
    let is_read_only = (page_start(relro.start)..page_start(relro.end)).contains(&slot);

    // SAFETY: the slot is aligned, and is made writable before it is written.
    unsafe {
        if is_read_only {
            let status = libc::mprotect(page, page_size, libc::PROT_READ | libc::PROT_WRITE);
            if status != 0 {
                return false;
            }
        }
        AtomicUsize::from_ptr(slot as *mut usize).store(function, Ordering::SeqCst);
        if is_read_only {
            libc::mprotect(page, page_size, libc::PROT_READ);
        }
    }
    true
}

/// Returns the addresses of the executable's RELRO segment, or an empty range if it has none.
fn relro_addresses() -> Range<usize> {
    unsafe extern "C" fn read_first_object(
        info: *mut libc::dl_phdr_info,
        _: usize,
        relro: *mut c_void,
    ) -> c_int {
        // SAFETY: the loader passes a valid `info`, and `relro` is the pointer that
        // `relro_addresses` passed to the loader.
        unsafe {
            *relro.cast() = segment_addresses(&*info, libc::PT_GNU_RELRO).unwrap_or_default();
        }
        // A nonzero result ends the iteration. The first object is the executable.
        1
    }

    let mut relro = Range::<usize>::default();
    // SAFETY: `relro` outlives the iteration.
    unsafe { libc::dl_iterate_phdr(Some(read_first_object), (&raw mut relro).cast()) };
    relro
}
