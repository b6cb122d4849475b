//! Reads the symbol table and the constants of this ELF executable.
//!
//! Users build this crate without optimization, so the tables are searched by the C library, and
//! not by a loop.

use std::collections::BTreeMap;
use std::mem::offset_of;
use std::os::fd::AsRawFd;
use std::sync::LazyLock;

use object::NativeEndian;
use object::elf::SHT_SYMTAB;
use object::read::elf::{FileHeader, SectionHeader, Sym};
use peer_base::util::mutex::Mutex;

use crate::os::find_bytes;
use crate::os::procfs::ProcDir;

#[cfg(target_pointer_width = "64")]
type NativeElfHeader = object::elf::FileHeader64<NativeEndian>;
#[cfg(not(target_pointer_width = "64"))]
type NativeElfHeader = object::elf::FileHeader32<NativeEndian>;
type NativeElfSymbol = <NativeElfHeader as FileHeader>::Sym;

unsafe extern "C" {
    /// The linker puts this symbol at the start of the section `.init_array`.
    static __init_array_start: usize;
}

static SYMBOL_TABLE: LazyLock<Option<SymbolTable>> =
    LazyLock::new(SymbolTable::read_own_executable);

struct SymbolTable {
    symbols: &'static [NativeElfSymbol],
    names: &'static [u8],
    /// The difference between an address in memory and its value in the file.
    bias: usize,
    constants: &'static [u8],
}

impl SymbolTable {
    fn read_own_executable() -> Option<Self> {
        let image = map_own_executable()?;
        let header = NativeElfHeader::parse(image).ok()?;
        let sections = header.sections(NativeEndian, image).ok()?;

        let table = sections.symbols(NativeEndian, image, SHT_SYMTAB).ok()?;
        // A stripped executable has no names.
        let names = sections
            .section(table.string_section())
            .and_then(|section| section.data(NativeEndian, image))
            .unwrap_or_default();

        // The executable may be loaded at any address. The address of `.init_array` is known both
        // in the file and in memory, so it reveals the shift.
        let (_, init_array) = sections.section_by_name(NativeEndian, b".init_array")?;
        let address_in_file = init_array.sh_addr(NativeEndian) as usize;
        let address_in_memory = (&raw const __init_array_start).addr();

        let (_, rodata) = sections.section_by_name(NativeEndian, b".rodata")?;
        Some(Self {
            symbols: table.symbols(),
            names,
            bias: address_in_memory.wrapping_sub(address_in_file),
            constants: rodata.data(NativeEndian, image).ok()?,
        })
    }

    /// Finds the symbol of the function whose address in the file is `value`.
    ///
    /// The table is searched as an array of 32-bit words, for the first word of `value`. Each hit
    /// is only a candidate, because it may be in another field, or belong to another value.
    fn function_with_value(&self, value: usize) -> Option<&'static NativeElfSymbol> {
        const SYMBOL_SIZE: usize = size_of::<NativeElfSymbol>();
        const VALUE_OFFSET: usize = offset_of!(NativeElfSymbol, st_value);

        let words: &[u32] =
            object::slice_from_all_bytes(object::bytes_of_slice(self.symbols)).unwrap_or_default();
        let first_word = u32::from_ne_bytes(*value.to_ne_bytes().first_chunk()?);

        let mut start = 0;
        loop {
            let distance = find_word(&words[start..], first_word)?;
            let index = start + distance;
            let byte_offset = index * size_of::<u32>();
            let symbol = &self.symbols[byte_offset / SYMBOL_SIZE];

            let is_in_value_field = byte_offset % SYMBOL_SIZE == VALUE_OFFSET;
            if is_in_value_field
                && symbol.st_type() == object::elf::STT_FUNC
                && symbol.st_value(NativeEndian) as usize == value
            {
                return Some(symbol);
            }
            start = index + 1;
        }
    }

    /// Returns the mangled name of the function that starts at this address in memory.
    fn name_at(&self, address: usize) -> Option<&'static [u8]> {
        let symbol = self.function_with_value(address.wrapping_sub(self.bias))?;
        let from_name = self.names.get(symbol.st_name(NativeEndian) as usize..)?;
        let length = find_bytes(from_name, b"\0")?;
        Some(&from_name[..length])
    }
}

/// Maps the file of the running executable into memory, for the rest of the process's life.
fn map_own_executable() -> Option<&'static [u8]> {
    let file = ProcDir::Own.open_executable().ok()?;
    let size = usize::try_from(file.metadata().ok()?.len()).ok()?;

    // SAFETY: this creates a new read-only mapping of the running executable, which is never
    // removed. The kernel forbids writes to that file, so the bytes cannot change.
    unsafe {
        let start = libc::mmap(
            std::ptr::null_mut(),
            size,
            libc::PROT_READ,
            libc::MAP_PRIVATE,
            file.as_raw_fd(),
            0,
        );
        if start == libc::MAP_FAILED {
            return None;
        }
        Some(std::slice::from_raw_parts(start.cast(), size))
    }
}

/// Returns the index of the first `word` in `words`. A search for bytes would be many times slower,
/// because the table and the word both have many zeros.
fn find_word(words: &[u32], word: u32) -> Option<usize> {
    // SAFETY: on Linux, a `wchar_t` has the size and the alignment of a `u32`. The function reads
    // only the slice.
    let found = unsafe { libc::wmemchr(words.as_ptr().cast(), word as libc::wchar_t, words.len()) };
    if found.is_null() {
        return None;
    }

    let byte_offset = found.addr() - words.as_ptr().addr();
    Some(byte_offset / size_of::<u32>())
}

/// Whether `text` is among the constants of this executable.
pub fn has_constant(text: &str) -> bool {
    SYMBOL_TABLE
        .as_ref()
        .is_some_and(|table| find_bytes(table.constants, text.as_bytes()).is_some())
}

/// Whether the mangled name of one of these functions contains one of `parts`.
///
/// `functions` has the start addresses of the functions in memory.
pub fn name_contains(functions: &[usize], parts: &'static [&'static str]) -> bool {
    static NAME_CACHE: Mutex<BTreeMap<usize, &'static [u8]>> = Mutex::new(BTreeMap::new());
    let Some(table) = &*SYMBOL_TABLE else {
        return false;
    };

    functions.iter().any(|function| {
        let name = *NAME_CACHE
            .lock()
            .entry(*function)
            .or_insert_with(|| table.name_at(*function).unwrap_or_default());
        parts
            .iter()
            .any(|part| find_bytes(name, part.as_bytes()).is_some())
    })
}
