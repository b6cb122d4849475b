//! Finds functions of this ELF executable by their names, in its symbol table.

use std::ops::Range;
use std::os::fd::AsRawFd;

use object::NativeEndian;
use object::elf::SHT_SYMTAB;
use object::read::elf::{FileHeader, SectionHeader, Sym};

use crate::os::find;
use crate::os::procfs::Proc;

#[cfg(target_pointer_width = "64")]
type Header = object::elf::FileHeader64<NativeEndian>;
#[cfg(not(target_pointer_width = "64"))]
type Header = object::elf::FileHeader32<NativeEndian>;

unsafe extern "C" {
    static __init_array_start: usize;
}

/// A set of functions of this executable, selected by name.
#[derive(Debug)]
pub struct Functions(Vec<Range<usize>>);

impl Functions {
    /// The functions whose mangled names contain one of `parts`.
    pub fn named(parts: &'static [&'static str]) -> Self {
        Self(parts.iter().filter_map(|part| Self::code_of(part)).flatten().collect())
    }

    fn code_of(part: &str) -> Option<Vec<Range<usize>>> {
        let file = Proc::Own.executable().ok()?;
        let size = usize::try_from(file.metadata().ok()?.len()).ok()?;
        // SAFETY: this creates a new read-only mapping of the running executable. The kernel forbids writes to that
        // file, so the bytes cannot change. The result borrows nothing from the mapping.
        unsafe {
            let start = libc::mmap(std::ptr::null_mut(), size, libc::PROT_READ, libc::MAP_PRIVATE, file.as_raw_fd(), 0);
            if start == libc::MAP_FAILED {
                return None;
            }
            let found = search(std::slice::from_raw_parts(start.cast(), size), part.as_bytes());
            libc::munmap(start, size);
            found
        }
    }

    /// Whether the executable is known to have at least one matching function.
    pub fn exist(&self) -> bool {
        !self.0.is_empty()
    }

    pub fn contain(&self, address: usize) -> bool {
        self.0.iter().any(|code| code.contains(&address))
    }
}

fn search(image: &[u8], part: &[u8]) -> Option<Vec<Range<usize>>> {
    let sections = Header::parse(image).ok()?.sections(NativeEndian, image).ok()?;
    let table = sections.symbols(NativeEndian, image, SHT_SYMTAB).ok().filter(|table| !table.is_empty())?;
    let names = starts_of_names(sections.section(table.string_section()).ok()?.data(NativeEndian, image).ok()?, part);
    if names.is_empty() {
        return Some(Vec::new());
    }
    let (_, constructors) = sections.section_by_name(NativeEndian, b".init_array")?;
    let bias = (&raw const __init_array_start).addr().wrapping_sub(constructors.sh_addr(NativeEndian) as usize);
    // Reject most symbols with a cheap range check first. `contains` is slow in the unoptimized builds that users run.
    let (first, last) = (names[0], names[names.len() - 1]);
    let mut found = Vec::new();
    for symbol in table.symbols() {
        let name = symbol.st_name.get(NativeEndian) as usize;
        if first <= name && name <= last && names.contains(&name) {
            let start = bias.wrapping_add(symbol.st_value(NativeEndian) as usize);
            found.push(start..start + symbol.st_size(NativeEndian) as usize);
        }
    }
    Some(found)
}

/// Returns the string table offsets of the names that contain `part`, in ascending order. Names are NUL-terminated.
fn starts_of_names(names: &[u8], part: &[u8]) -> Vec<usize> {
    let (mut starts, mut from) = (Vec::new(), 0);
    while let Some(at) = find(&names[from..], part).map(|at| from + at) {
        starts.push(names[..at].iter().rposition(|byte| *byte == 0).map_or(0, |zero| zero + 1));
        from = at + part.len();
    }
    starts
}
