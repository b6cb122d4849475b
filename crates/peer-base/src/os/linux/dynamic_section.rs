//! Finds the slots of the global offset table through which the executable calls an imported
//! function.
//!
//! The dynamic section points to tables of relocations. Each relocation of an import names a
//! symbol, and the slot in which the loader stores that symbol's address. elf(5) describes them.

use std::ffi::{CStr, c_char};
use std::slice;

// Tags of the dynamic section.
const DT_NULL: usize = 0;
const DT_PLTRELSZ: usize = 2;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
const DT_RELA: usize = 7;
const DT_RELASZ: usize = 8;
const DT_JMPREL: usize = 23;
const DT_RELACOUNT: usize = 0x6fff_fff9;

/// The kinds of relocations that store the address of an imported function: `GLOB_DAT` and
/// `JUMP_SLOT`.
const IMPORT_RELOCATIONS: &[u64] = if cfg!(target_arch = "x86_64") {
    &[6, 7]
} else if cfg!(target_arch = "aarch64") {
    &[1025, 1026]
} else {
    &[]
};

/// Whether this module knows the relocations of this processor.
pub(super) const IS_SUPPORTED: bool = !IMPORT_RELOCATIONS.is_empty();

/// `Elf64_Dyn` of `elf.h`.
#[repr(C)]
struct DynamicEntry {
    tag: usize,
    value: usize,
}

/// `Elf64_Rela` of `elf.h`.
#[repr(C)]
struct Relocation {
    /// The address of the slot, relative to the executable's base address.
    offset: u64,
    /// The index of the symbol in the upper half, and the kind of relocation in the lower half.
    info: u64,
    addend: i64,
}

impl Relocation {
    fn is_import(&self) -> bool {
        IMPORT_RELOCATIONS.contains(&(self.info & 0xffff_ffff))
    }

    fn symbol_index(&self) -> usize {
        (self.info >> 32) as usize
    }
}

/// The dynamic section of the running executable.
pub(super) struct DynamicSection {
    base: usize,
    entries: &'static [DynamicEntry],
}

impl DynamicSection {
    /// # Safety
    /// `address` is that of the dynamic section of a 64-bit executable that is loaded at `base`.
    pub(super) unsafe fn new(base: usize, address: usize) -> Self {
        let first = address as *const DynamicEntry;
        // SAFETY: the section is a list of entries that ends with `DT_NULL`, and it stays mapped.
        let entries = unsafe {
            let mut count = 0;
            while (*first.add(count)).tag != DT_NULL {
                count += 1;
            }
            slice::from_raw_parts(first, count)
        };
        Self { base, entries }
    }

    /// Returns the addresses of the slots in which the loader stores the address of `function`.
    /// Returns `None` if the executable has no dynamic symbols.
    pub(super) fn import_slots(&self, function: &CStr) -> Option<Vec<usize>> {
        let symbols = self.address(DT_SYMTAB)? as *const libc::Elf64_Sym;
        let names = self.address(DT_STRTAB)? as *const c_char;

        let mut slots = Vec::new();
        for relocation in self.import_relocations() {
            // SAFETY: the tables are valid, since the loader has already used them.
            let name = unsafe {
                let symbol = &*symbols.add(relocation.symbol_index());
                CStr::from_ptr(names.add(symbol.st_name as usize))
            };
            if name == function {
                slots.push(self.base + relocation.offset as usize);
            }
        }
        Some(slots)
    }

    fn import_relocations(&self) -> impl Iterator<Item = &Relocation> {
        // SAFETY: these tags give the address and the size of the relocations of data.
        let for_data = unsafe { self.relocations(DT_RELA, DT_RELASZ) }.unwrap_or_default();
        // SAFETY: these tags give the address and the size of the relocations of calls.
        let for_calls = unsafe { self.relocations(DT_JMPREL, DT_PLTRELSZ) }.unwrap_or_default();

        // Skip the relative relocations, which have no symbol. They come first and make up most of
        // the table.
        let relative_count = self.value(DT_RELACOUNT).unwrap_or(0);
        let with_symbol = for_data.get(relative_count..).unwrap_or_default();
        with_symbol
            .iter()
            .chain(for_calls)
            .filter(|relocation| relocation.is_import())
    }

    /// # Safety
    /// The tags are those of the address and the size of one table of relocations.
    unsafe fn relocations(&self, address_tag: usize, size_tag: usize) -> Option<&[Relocation]> {
        let first = self.address(address_tag)? as *const Relocation;
        let count = self.value(size_tag)? / size_of::<Relocation>();
        // SAFETY: the table is valid, since the loader has already used it.
        Some(unsafe { slice::from_raw_parts(first, count) })
    }

    fn address(&self, tag: usize) -> Option<usize> {
        let value = self.value(tag)?;
        // The loader has already added `base` to the address, unless the section is read-only.
        if value < self.base {
            Some(self.base + value)
        } else {
            Some(value)
        }
    }

    fn value(&self, tag: usize) -> Option<usize> {
        let entry = self.entries.iter().find(|entry| entry.tag == tag)?;
        Some(entry.value)
    }
}
