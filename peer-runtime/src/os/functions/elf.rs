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
        let file = ProcDir::Own.open_executable().ok()?;
        let size = usize::try_from(file.metadata().ok()?.len()).ok()?;
        // SAFETY: this creates a new read-only mapping of the running executable, which is never
        // removed. The kernel forbids writes to that file, so the bytes cannot change.
        let image: &'static [u8] = unsafe {
            let start = libc::mmap(
                std::ptr::null_mut(),
                size,
                libc::PROT_READ,
                libc::MAP_PRIVATE,
                file.as_raw_fd(),
                0,
            );
            (start != libc::MAP_FAILED).then(|| std::slice::from_raw_parts(start.cast(), size))?
        };
        let sections = NativeElfHeader::parse(image)
            .ok()?
            .sections(NativeEndian, image)
            .ok()?;
        let table = sections.symbols(NativeEndian, image, SHT_SYMTAB).ok()?;
        // A stripped executable has no names.
        let names = sections
            .section(table.string_section())
            .and_then(|it| it.data(NativeEndian, image));
        let section = |name: &[u8]| Some(sections.section_by_name(NativeEndian, name)?.1);
        let constructors = section(b".init_array")?.sh_addr(NativeEndian) as usize;
        let bias = (&raw const __init_array_start)
            .addr()
            .wrapping_sub(constructors);
        let constants = section(b".rodata")?.data(NativeEndian, image).ok()?;
        Some(Self {
            symbols: table.symbols(),
            names: names.unwrap_or_default(),
            bias,
            constants,
        })
    }

    /// The symbols that have `word` at the offset `field`.
    fn symbols_with_word(
        &self,
        field: usize,
        word: u32,
    ) -> impl Iterator<Item = &'static NativeElfSymbol> {
        let symbols = self.symbols;
        let words: &[u32] =
            object::slice_from_all_bytes(object::bytes_of_slice(symbols)).unwrap_or_default();
        let next = move |from: usize| Some(from + find_word(&words[from..], word)?);
        let offsets = std::iter::successors(next(0), move |last| next(last + 1))
            .map(|at| at * size_of::<u32>());
        offsets
            .filter(move |at| at % size_of::<NativeElfSymbol>() == field)
            .map(|at| &symbols[at / size_of::<NativeElfSymbol>()])
    }

    fn name_at(&self, function: usize) -> Option<&'static [u8]> {
        let value = function.wrapping_sub(self.bias);
        let mut symbols = self.symbols_with_word(
            offset_of!(NativeElfSymbol, st_value),
            u32::from_ne_bytes(*value.to_ne_bytes().first_chunk()?),
        );
        let symbol = symbols.find(|it| {
            it.st_type() == object::elf::STT_FUNC && it.st_value(NativeEndian) as usize == value
        })?;
        let name = self.names.get(symbol.st_name(NativeEndian) as usize..)?;
        Some(&name[..find_bytes(name, &[0])?])
    }
}

/// A search for bytes would be many times slower, because the table and the word both have many
/// zeros.
fn find_word(words: &[u32], word: u32) -> Option<usize> {
    // SAFETY: on Linux, a `wchar_t` has the size and the alignment of a `u32`. The function reads
    // only the slice.
    let found = unsafe { libc::wmemchr(words.as_ptr().cast(), word as libc::wchar_t, words.len()) };
    (!found.is_null()).then(|| (found.addr() - words.as_ptr().addr()) / size_of::<u32>())
}

/// Whether `text` is among the constants of this executable.
pub fn has_constant(text: &str) -> bool {
    SYMBOL_TABLE
        .as_ref()
        .is_some_and(|table| find_bytes(table.constants, text.as_bytes()).is_some())
}

/// Whether the mangled name of one of these functions contains one of `parts`.
pub fn name_contains(functions: &[usize], parts: &'static [&'static str]) -> bool {
    static NAMES: Mutex<BTreeMap<usize, &'static [u8]>> = Mutex::new(BTreeMap::new());
    let Some(table) = &*SYMBOL_TABLE else {
        return false;
    };
    functions.iter().any(|function| {
        let name = *NAMES
            .lock()
            .entry(*function)
            .or_insert_with(|| table.name_at(*function).unwrap_or_default());
        parts
            .iter()
            .any(|part| find_bytes(name, part.as_bytes()).is_some())
    })
}
