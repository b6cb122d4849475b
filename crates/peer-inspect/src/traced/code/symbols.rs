//! The symbol table of one file. This module avoids sorting or demangling all names. That would be
//! slow, because users build this crate without optimization.

use std::ffi::CStr;

use object::NativeEndian;
use object::elf::{STT_FUNC, Sym64};

use super::sections::{MappedElf, section};

/// The size of the address range that one bucket of functions covers, in bytes.
const BUCKET: u64 = 16 << 10;

pub(crate) struct Symbols {
    /// The functions, by their address divided by [`BUCKET`].
    buckets: Vec<Vec<&'static Sym64<NativeEndian>>>,
    strings: &'static [u8],
}

impl Symbols {
    pub(crate) fn of(object: MappedElf) -> Self {
        let data = |name| section(object, name).map(|(_, data)| data);
        let tables = data(".symtab")
            .zip(data(".strtab"))
            .or_else(|| data(".dynsym").zip(data(".dynstr")));
        let (table, strings) = tables.unwrap_or_default();
        let end = section(object, ".text").map_or(0, |(range, _)| range.end.min(u32::MAX.into()));
        let mut buckets = vec![Vec::new(); (end / BUCKET + 1) as usize];
        for symbol in
            object::pod::slice_from_all_bytes::<Sym64<NativeEndian>>(table).unwrap_or_default()
        {
            if symbol.st_type() == STT_FUNC
                && let Some(bucket) = buckets.get_mut((address(symbol) / BUCKET) as usize)
            {
                bucket.push(symbol);
            }
        }
        Self { buckets, strings }
    }

    /// The address and the name of the function that contains an address.
    pub(crate) fn containing(&self, at: u64) -> Option<(u64, String)> {
        let mut before = self.buckets.get(..=(at / BUCKET) as usize)?.iter().rev();
        let symbol = before.find_map(|all| {
            all.iter()
                .filter(|it| address(it) <= at)
                .max_by_key(|it| address(it))
        })?;
        let name = CStr::from_bytes_until_nul(self.name(symbol))
            .ok()?
            .to_str()
            .ok()?;
        (at - address(symbol) < symbol.st_size.get(NativeEndian))
            .then(|| (address(symbol), demangled(name)))
    }

    /// Returns the address and the mangled path of each Rust function. The path is the part of the
    /// symbol that follows the crate name, such as `7runtime4task`. Only compare its start, because
    /// it continues beyond the symbol's end. If `of_crate` is given, only that crate is searched.
    pub(crate) fn paths<'a>(
        &'a self,
        of_crate: Option<&'a str>,
    ) -> impl Iterator<Item = (u64, &'static [u8])> + 'a {
        self.buckets.iter().flatten().filter_map(move |symbol| {
            let (name, path) = split_crate(self.name(symbol))?;
            of_crate
                .is_none_or(|of| of.as_bytes() == name)
                .then(|| (address(symbol), path))
        })
    }

    /// Returns the rest of the string table, starting at the symbol's name.
    fn name(&self, symbol: &Sym64<NativeEndian>) -> &'static [u8] {
        self.strings
            .get(symbol.st_name.get(NativeEndian) as usize..)
            .unwrap_or_default()
    }
}

fn address(symbol: &Sym64<NativeEndian>) -> u64 {
    symbol.st_value.get(NativeEndian)
}

/// Splits a mangled name into its crate and the rest: `_ZN2kv4main..`, or `_RNvCs1f_2kv4main`.
fn split_crate(name: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = match name {
        [b'_', b'Z', b'N', rest @ ..] => rest,
        [b'_', b'R', rest @ ..] => &rest[rest.iter().position(|byte| *byte == b'_')? + 1..],
        _ => return None,
    };
    let mut length = 0;
    while let [digit @ b'0'..=b'9', more @ ..] = rest
        && length < 1000
    {
        (length, rest) = (length * 10 + (digit - b'0') as usize, more);
    }
    rest.split_at_checked(length)
}

pub(super) fn demangled(name: &str) -> String {
    format!("{:#}", rustc_demangle::demangle(name))
}
