//! Finds functions of this ELF executable by their names, in its symbol table.
//!
//! Users build this crate without optimization, so the tables are searched by the C library, and not by a loop.

use std::collections::BTreeMap;
use std::mem::offset_of;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::LazyLock;

use object::NativeEndian;
use object::elf::SHT_SYMTAB;
use object::read::elf::{FileHeader, SectionHeader, Sym};
use peer_base::util::mutex::Mutex;

use crate::os::find;
use crate::os::procfs::Proc;

#[cfg(target_pointer_width = "64")]
type Header = object::elf::FileHeader64<NativeEndian>;
#[cfg(not(target_pointer_width = "64"))]
type Header = object::elf::FileHeader32<NativeEndian>;
type Symbol = <Header as FileHeader>::Sym;

unsafe extern "C" {
    static __init_array_start: usize;
}

static TABLE: LazyLock<Option<Table>> = LazyLock::new(Table::of_executable);

struct Table {
    symbols: &'static [Symbol],
    names: &'static [u8],
    /// The difference between an address in memory and its value in the file.
    bias: usize,
    #[cfg_attr(not(linux_backend), expect(dead_code, reason = "only the other back end redirects calls"))]
    offset_table: Range<usize>,
}

impl Table {
    fn of_executable() -> Option<Self> {
        let file = Proc::Own.executable().ok()?;
        let size = usize::try_from(file.metadata().ok()?.len()).ok()?;
        // SAFETY: this creates a new read-only mapping of the running executable, which is never removed. The kernel
        // forbids writes to that file, so the bytes cannot change.
        let image: &'static [u8] = unsafe {
            let start = libc::mmap(std::ptr::null_mut(), size, libc::PROT_READ, libc::MAP_PRIVATE, file.as_raw_fd(), 0);
            (start != libc::MAP_FAILED).then(|| std::slice::from_raw_parts(start.cast(), size))?
        };
        let sections = Header::parse(image).ok()?.sections(NativeEndian, image).ok()?;
        let table = sections.symbols(NativeEndian, image, SHT_SYMTAB).ok().filter(|table| !table.is_empty())?;
        let names = sections.section(table.string_section()).ok()?.data(NativeEndian, image).ok()?;
        let addresses = |name: &[u8]| {
            let (_, section) = sections.section_by_name(NativeEndian, name)?;
            let start = section.sh_addr(NativeEndian) as usize;
            Some(start..start + section.sh_size(NativeEndian) as usize)
        };
        let bias = (&raw const __init_array_start).addr().wrapping_sub(addresses(b".init_array")?.start);
        let Range { start, end } = addresses(b".got").unwrap_or_default();
        let offset_table = start.wrapping_add(bias)..end.wrapping_add(bias);
        Some(Self { symbols: table.symbols(), names, bias, offset_table })
    }

    /// The symbols that have `word` at the offset `field`.
    fn having(&self, field: usize, word: u32) -> impl Iterator<Item = &'static Symbol> {
        let symbols = self.symbols;
        let words: &[u32] = object::slice_from_all_bytes(object::bytes_of_slice(symbols)).unwrap_or_default();
        let next = move |from: usize| Some(from + find_word(&words[from..], word)?);
        let offsets = std::iter::successors(next(0), move |last| next(last + 1)).map(|at| at * size_of::<u32>());
        offsets.filter(move |at| at % size_of::<Symbol>() == field).map(|at| &symbols[at / size_of::<Symbol>()])
    }

    fn code_of(&self, part: &str) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        for at in positions(self.names, part.as_bytes()) {
            let name = self.names[..at].iter().rposition(|byte| *byte == 0).map_or(0, |zero| zero + 1);
            for symbol in self.having(offset_of!(Symbol, st_name), name as u32) {
                let start = self.bias.wrapping_add(symbol.st_value(NativeEndian) as usize);
                found.push(start..start + symbol.st_size(NativeEndian) as usize);
            }
        }
        found
    }

    fn name_at(&self, function: usize) -> Option<&'static [u8]> {
        let value = function.wrapping_sub(self.bias);
        let mut symbols =
            self.having(offset_of!(Symbol, st_value), u32::from_ne_bytes(*value.to_ne_bytes().first_chunk()?));
        let symbol =
            symbols.find(|it| it.st_type() == object::elf::STT_FUNC && it.st_value(NativeEndian) as usize == value)?;
        let name = self.names.get(symbol.st_name(NativeEndian) as usize..)?;
        Some(&name[..find(name, &[0])?])
    }
}

/// A search for bytes would be many times slower, because the table and the word both have many zeros.
fn find_word(words: &[u32], word: u32) -> Option<usize> {
    // SAFETY: on Linux, a `wchar_t` has the size and the alignment of a `u32`. The function reads only the slice.
    let found = unsafe { libc::wmemchr(words.as_ptr().cast(), word as libc::wchar_t, words.len()) };
    (!found.is_null()).then(|| (found.addr() - words.as_ptr().addr()) / size_of::<u32>())
}

fn positions<'a>(bytes: &'a [u8], part: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
    std::iter::successors(find(bytes, part), move |last| Some(last + 1 + find(&bytes[last + 1..], part)?))
}

/// A set of functions of this executable, selected by name.
#[derive(Debug)]
pub struct Functions(Vec<Range<usize>>);

impl Functions {
    /// The functions whose mangled names contain one of `parts`.
    pub fn named(parts: &'static [&'static str]) -> Self {
        Self(TABLE.iter().flat_map(|table| parts.iter().flat_map(|part| table.code_of(part))).collect())
    }

    /// Whether the executable is known to have at least one matching function.
    pub fn exist(&self) -> bool {
        !self.0.is_empty()
    }

    pub fn contain(&self, address: usize) -> bool {
        self.0.iter().any(|code| code.contains(&address))
    }

    /// Returns the function's entry in the global offset table, and the function. Returns `None` if there are several
    /// such functions, or if the code calls the function directly.
    #[cfg(linux_backend)]
    pub(in crate::os) fn slot(&self) -> Option<(usize, usize)> {
        let [code] = &self.0[..] else { return None };
        let mut slots = TABLE.as_ref()?.offset_table.clone().step_by(size_of::<usize>());
        // SAFETY: the loader has mapped the section, which consists of aligned addresses.
        slots.find(|slot| unsafe { (*slot as *const usize).read_volatile() } == code.start).zip(Some(code.start))
    }
}

/// Whether the mangled name of one of these functions contains one of `parts`.
pub fn name_contains(functions: &[usize], parts: &'static [&'static str]) -> bool {
    static NAMES: Mutex<BTreeMap<usize, &'static [u8]>> = Mutex::new(BTreeMap::new());
    let Some(table) = &*TABLE else { return false };
    functions.iter().any(|function| {
        let name = *NAMES.lock().entry(*function).or_insert_with(|| table.name_at(*function).unwrap_or_default());
        parts.iter().any(|part| find(name, part.as_bytes()).is_some())
    })
}
