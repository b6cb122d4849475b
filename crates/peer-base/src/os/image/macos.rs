//! Reads the constructors and the build id of the running Mach-O executable. `mach-o/loader.h`
//! describes the format.

use std::ffi::{CStr, c_char, c_ulong};
use std::slice;

/// `HEADER` is the size of `mach_header_64`, in 4-byte words. `SIZE_OF_COMMANDS` is the word index
/// of its `sizeofcmds` field.
const HEADER: usize = 8;
const SIZE_OF_COMMANDS: usize = 5;
const LC_UUID: u32 = 0x1b;

unsafe extern "C" {
    safe fn _NSGetMachExecuteHeader() -> *const u32;
    fn getsectiondata(
        header: *const u32,
        segment: *const c_char,
        name: *const c_char,
        size: *mut c_ulong,
    ) -> *const u8;
}

/// Returns the addresses of the executable's constructors, in execution order. The linker stores
/// them either as pointers or as offsets.
pub(crate) fn constructors() -> Vec<usize> {
    let pointers = [c"__DATA", c"__DATA_CONST"]
        .into_iter()
        .flat_map(|it| section(it, c"__mod_init_func").as_chunks().0);
    let offsets = section(c"__TEXT", c"__init_offsets").as_chunks().0.iter();
    let offsets = offsets
        .map(|offset| _NSGetMachExecuteHeader().addr() + u32::from_ne_bytes(*offset) as usize);
    pointers
        .map(|pointer| usize::from_ne_bytes(*pointer))
        .chain(offsets)
        .collect()
}

fn section(segment: &CStr, name: &CStr) -> &'static [u8] {
    let mut size = 0;
    // SAFETY: `getsectiondata` returns null, or a pointer to `size` bytes of the executable. These
    // bytes stay mapped.
    unsafe {
        let start = getsectiondata(
            _NSGetMachExecuteHeader(),
            segment.as_ptr(),
            name.as_ptr(),
            &raw mut size,
        );
        if start.is_null() {
            &[]
        } else {
            slice::from_raw_parts(start, size as usize)
        }
    }
}

/// The UUID that the linker wrote into the running executable.
pub(crate) fn linker_id() -> Option<Vec<u8>> {
    let header = _NSGetMachExecuteHeader();
    // SAFETY: the load commands follow the header, and the header gives their total size in bytes.
    let mut commands = unsafe {
        slice::from_raw_parts(
            header.add(HEADER),
            *header.add(SIZE_OF_COMMANDS) as usize / 4,
        )
    };
    // Each command begins with its kind and its size.
    while *commands.first()? != LC_UUID {
        commands = commands.get(*commands.get(1)? as usize / 4..)?;
    }
    Some(
        commands
            .get(2..6)?
            .iter()
            .flat_map(|word| word.to_ne_bytes())
            .collect(),
    )
}
