//! The compilation units in the debug information of one file. A report needs only a few units, so
//! they are parsed on demand.
//!
//! Users build this crate without optimization, so parsing is slow. Only the units of the user's
//! stack frames and of live tasks are parsed.

use std::ops::Range;
use std::sync::OnceLock;
use std::thread;

use addr2line::gimli::{self, Dwarf, EndianSlice, NativeEndian, SectionId, UnitHeader, UnitRef};

use super::sections::{MappedElf, section};

pub(crate) type Data = EndianSlice<'static, NativeEndian>;
pub(crate) type Unit = UnitRef<'static, Data>;
type Parsed = OnceLock<Option<gimli::Unit<Data>>>;

/// The alignment of functions. A gap between two functions that is smaller than this is only
/// padding.
const PADDING: u64 = 16;

pub(crate) struct Units {
    pub(super) dwarf: Dwarf<Data>,
    /// The compilation units, sorted by offset.
    units: Vec<(UnitHeader<Data>, Parsed)>,
    /// The address ranges of code and data, each with the offset of its compilation unit.
    ranges: Vec<(Range<u64>, usize)>,
}

impl Units {
    pub(crate) fn of(object: MappedElf) -> Self {
        let dwarf = load(object);
        let units: Vec<_> = dwarf
            .units()
            .map_while(Result::ok)
            .map(|header| (header, OnceLock::new()))
            .collect();
        let (mut ranges, mut headers) = (Vec::new(), dwarf.debug_aranges.headers());
        while let Ok(Some(header)) = headers.next() {
            let (unit, mut entries) = (header.debug_info_offset().0, header.entries());
            while let Ok(Some(entry)) = entries.next_raw() {
                add(
                    &mut ranges,
                    entry.address()..entry.address().wrapping_add(entry.length()),
                    unit,
                );
            }
        }
        if ranges.is_empty() {
            for unit in units
                .iter()
                .filter_map(|(header, _)| dwarf.unit(*header).ok())
            {
                let Ok(mut all) = dwarf.unit_ranges(&unit) else {
                    continue;
                };
                while let Ok(Some(range)) = all.next() {
                    add(&mut ranges, range.begin..range.end, unit.header.offset().0);
                }
            }
        }
        ranges.sort_by_key(|(range, _)| range.start);
        Self {
            dwarf,
            units,
            ranges,
        }
    }

    /// The unit that defines the function or the variable at an address of the file.
    pub(crate) fn at_address(&'static self, address: u64) -> Option<Unit> {
        let (range, unit) = self.ranges[..self
            .ranges
            .partition_point(|(range, _)| range.start <= address)]
            .last()?;
        range.contains(&address).then(|| self.at_offset(*unit))?
    }

    /// The unit that contains an offset of `.debug_info`.
    pub(crate) fn at_offset(&'static self, offset: usize) -> Option<Unit> {
        let before = self
            .units
            .partition_point(|(header, _)| header.offset().0 <= offset);
        let (header, unit) = self.units[..before].last()?;
        Some(
            unit.get_or_init(|| self.dwarf.unit(*header).ok())
                .as_ref()?
                .unit_ref(&self.dwarf),
        )
    }
}

fn load(object: MappedElf) -> Dwarf<Data> {
    let read = |id: SectionId| {
        section(object, id.name())
            .map(|(_, data)| data)
            .unwrap_or_default()
    };
    thread::scope(|scope| {
        // Load the string section on a second thread, because it makes up half of the data that may
        // need decompressing.
        let strings = thread::Builder::new().spawn_scoped(scope, || read(SectionId::DebugStr));
        let Ok(dwarf) = Dwarf::load(|id| {
            let is_skipped = matches!(
                id,
                SectionId::DebugStr | SectionId::DebugLoc | SectionId::DebugLocLists
            );
            Ok::<_, std::convert::Infallible>(Data::new(
                if is_skipped { &[] } else { read(id) },
                NativeEndian,
            ))
        });
        let strings = strings
            .ok()
            .and_then(|thread| thread.join().ok())
            .unwrap_or_else(|| read(SectionId::DebugStr));
        Dwarf {
            debug_str: Data::new(strings, NativeEndian).into(),
            ..dwarf
        }
    })
}

fn add(ranges: &mut Vec<(Range<u64>, usize)>, range: Range<u64>, unit: usize) {
    // Skip the placeholder ranges that the linker assigns to code that it has discarded.
    if range.start <= 1 || range.end <= range.start {
        return;
    }
    match ranges.last_mut() {
        Some((last, of)) if *of == unit && range.start.wrapping_sub(last.end) < PADDING => {
            last.end = range.end
        }
        _ => ranges.push((range, unit)),
    }
}

/// The directory in which the compiler ran.
pub(crate) fn directory(unit: Unit) -> &'static str {
    unit.comp_dir.map_or("", text)
}

pub(crate) fn text(data: Data) -> &'static str {
    data.to_string().unwrap_or_default()
}

/// Whether a unit refers to other units, as it does after link-time optimization.
pub(super) fn refers_to_others(unit: Unit) -> bool {
    let mut attributes = (1..)
        .map_while(|code| unit.abbreviations.get(code))
        .flat_map(|entry| entry.attributes());
    attributes.any(|attribute| attribute.form() == gimli::DW_FORM_ref_addr)
}
