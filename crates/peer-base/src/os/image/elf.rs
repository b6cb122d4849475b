//! Reads the constructors and the build id of the running ELF executable.

use std::ffi::{c_int, c_void};

const NT_GNU_BUILD_ID: u32 = 3;

// Every linker defines these symbols for the start and the end of the constructor table.
unsafe extern "C" {
    static __init_array_start: usize;
    static __init_array_end: usize;
}

/// Returns the addresses of the executable's constructors, in execution order. Library constructors
/// run before them.
pub(crate) fn constructors() -> Vec<usize> {
    let (start, end) = (&raw const __init_array_start, &raw const __init_array_end);
    // SAFETY: between its bounds, the table holds one word for each constructor.
    let table = (0..(end.addr() - start.addr()) / size_of::<usize>())
        .map(|at| unsafe { start.add(at).read() });
    table
        .filter(|word| ![0, usize::MAX].contains(word))
        .collect()
}

/// Returns the build id that the linker wrote into a note section of the running executable.
pub(crate) fn linker_id() -> Option<Vec<u8>> {
    let mut found: Option<Vec<u8>> = None;
    // SAFETY: the callback gets the pointer to `found`, which outlives the call, and is called on
    // this thread before `dl_iterate_phdr` returns.
    unsafe { libc::dl_iterate_phdr(Some(read_executable_notes), (&raw mut found).cast()) };
    found
}

/// The `dl_iterate_phdr` callback. Reads the notes of the first object, which is the executable,
/// and ends the iteration.
unsafe extern "C" fn read_executable_notes(
    info: *mut libc::dl_phdr_info,
    _: usize,
    found: *mut c_void,
) -> c_int {
    // SAFETY: the loader passes a valid `info`, whose headers describe mapped memory of the
    // executable. `found` is the pointer that `linker_id` passed. The size of each note is checked
    // against the size of its segment.
    unsafe {
        let info = &*info;
        let found = &mut *found.cast::<Option<Vec<u8>>>();
        for at in 0..usize::from(info.dlpi_phnum) {
            let header = &*info.dlpi_phdr.add(at);
            if header.p_type == libc::PT_NOTE {
                let start = (info.dlpi_addr + header.p_vaddr) as *const u8;
                let notes = std::slice::from_raw_parts(start, header.p_memsz as usize);
                *found = found.take().or_else(|| find_build_id(notes));
            }
        }
    }
    1
}

/// Finds the build id among the notes of one segment.
fn find_build_id(mut notes: &[u8]) -> Option<Vec<u8>> {
    loop {
        let word = |at: usize| Some(u32::from_ne_bytes(notes.get(at..at + 4)?.try_into().ok()?));
        let (name_size, size, kind) = (word(0)? as usize, word(4)? as usize, word(8)?);
        let content = 12 + name_size.next_multiple_of(4);
        if kind == NT_GNU_BUILD_ID && notes.get(12..16)? == b"GNU\0" {
            return notes.get(content..content + size).map(<[u8]>::to_vec);
        }
        notes = notes.get(content + size.next_multiple_of(4)..)?;
    }
}
