//! The symbol table of one file. This module avoids sorting or demangling all names. That would be
//! slow, because users build this crate without optimization.

use std::ffi::CStr;

use object::NativeEndian;
use object::elf::{STT_FUNC, Sym64};

use super::sections::{MappedElf, Section, section_data};

/// The size of the address range that one bucket of functions covers, in bytes.
const BUCKET_SIZE: u64 = 16 << 10;
/// Buckets exist only up to this address, which limits their number.
const MAX_CODE_ADDRESS: u64 = u32::MAX as u64;
/// Reading the length of a crate name stops when it has reached this value, so that it cannot
/// overflow.
const CRATE_NAME_LENGTH_LIMIT: usize = 1000;

type Symbol = Sym64<NativeEndian>;

pub(crate) struct Symbols {
    /// The functions, by their address divided by [`BUCKET_SIZE`]. A bucket is not sorted.
    buckets: Vec<Vec<&'static Symbol>>,
    /// The string table, which has the names of the symbols.
    strings: &'static [u8],
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FunctionSymbol {
    /// The address of the function in its file.
    pub(crate) start: u64,
    /// The demangled name.
    pub(crate) name: String,
}

impl Symbols {
    pub(crate) fn read(object: MappedElf) -> Self {
        let read_pair =
            |table, strings| section_data(object, table).zip(section_data(object, strings));
        // A stripped file still has its dynamic symbols.
        let (table, strings) = read_pair(".symtab", ".strtab")
            .or_else(|| read_pair(".dynsym", ".dynstr"))
            .unwrap_or_default();
        let symbols = object::pod::slice_from_all_bytes::<Symbol>(table).unwrap_or_default();

        let code_end = Section::read(object, ".text").map_or(0, |text| text.addresses.end);
        let bucket_count = bucket_index(code_end.min(MAX_CODE_ADDRESS)) + 1;
        let mut buckets = vec![Vec::new(); bucket_count];
        for symbol in symbols {
            if symbol.st_type() == STT_FUNC
                && let Some(bucket) = buckets.get_mut(bucket_index(start_of(symbol)))
            {
                bucket.push(symbol);
            }
        }
        Self { buckets, strings }
    }

    /// Returns the function that contains an address of the file.
    pub(crate) fn function_at(&self, address: u64) -> Option<FunctionSymbol> {
        // The function may begin in an earlier bucket.
        let buckets = self.buckets.get(..=bucket_index(address))?;
        let nearest = buckets.iter().rev().find_map(|bucket| {
            bucket
                .iter()
                .filter(|symbol| start_of(symbol) <= address)
                .max_by_key(|symbol| start_of(symbol))
        })?;

        let start = start_of(nearest);
        if address - start >= nearest.st_size.get(NativeEndian) {
            return None;
        }

        let mangled = CStr::from_bytes_until_nul(self.unterminated_name(nearest)).ok()?;
        let name = demangle(mangled.to_str().ok()?);
        Some(FunctionSymbol { start, name })
    }

    /// Returns the address and the mangled path of each Rust function. The path is the part of the
    /// symbol that follows the crate name, such as `7runtime4task`. Only compare its start, because
    /// it continues beyond the symbol's end. If `of_crate` is given, only that crate is searched.
    pub(crate) fn mangled_paths<'a>(
        &'a self,
        of_crate: Option<&'a str>,
    ) -> impl Iterator<Item = (u64, &'static [u8])> + 'a {
        self.buckets.iter().flatten().filter_map(move |symbol| {
            let (crate_name, path) = split_crate(self.unterminated_name(symbol))?;
            let is_wanted = of_crate.is_none_or(|wanted| wanted.as_bytes() == crate_name);
            is_wanted.then(|| (start_of(symbol), path))
        })
    }

    /// Returns the rest of the string table, starting at the symbol's name.
    fn unterminated_name(&self, symbol: &Symbol) -> &'static [u8] {
        self.strings
            .get(symbol.st_name.get(NativeEndian) as usize..)
            .unwrap_or_default()
    }
}

fn start_of(symbol: &Symbol) -> u64 {
    symbol.st_value.get(NativeEndian)
}

fn bucket_index(address: u64) -> usize {
    (address / BUCKET_SIZE) as usize
}

/// Splits a mangled name into its crate and the rest. Both `_ZN2kv4main` (the legacy scheme) and
/// `_RNvCs1f_2kv4main` (the v0 scheme) give `kv` and `4main`.
fn split_crate(name: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = match name {
        [b'_', b'Z', b'N', rest @ ..] => rest,
        [b'_', b'R', rest @ ..] => {
            let prefix_end = rest.iter().position(|byte| *byte == b'_')?;
            &rest[prefix_end + 1..]
        }
        _ => return None,
    };

    // The name of the crate follows its length in decimal digits.
    let mut length = 0;
    while let [digit @ b'0'..=b'9', after_digit @ ..] = rest
        && length < CRATE_NAME_LENGTH_LIMIT
    {
        length = length * 10 + (digit - b'0') as usize;
        rest = after_digit;
    }
    rest.split_at_checked(length)
}

/// Demangles a name, without the hash at its end.
pub(super) fn demangle(name: &str) -> String {
    format!("{:#}", rustc_demangle::demangle(name))
}
