//! The compilation units in the debug information of one file. A report needs only a few units, so
//! they are parsed on demand.
//!
//! Users build this crate without optimization, so parsing is slow. Only the units of the user's
//! stack frames and of live tasks are parsed.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::OnceLock;
use std::thread;

use addr2line::gimli::{self, Dwarf, EndianSlice, NativeEndian, SectionId, UnitHeader, UnitRef};

use super::sections::{MappedElf, section_data};

/// The bytes of a section of debug information.
pub(crate) type DwarfBytes = EndianSlice<'static, NativeEndian>;
pub(crate) type Unit = UnitRef<'static, DwarfBytes>;

/// The alignment of functions. A gap between two functions that is smaller than this is only
/// padding.
const FUNCTION_ALIGNMENT: u64 = 16;
/// The linker gives code that it has discarded a placeholder address, which is at most this.
const MAX_DISCARDED_ADDRESS: u64 = 1;

pub(crate) struct Units {
    dwarf: Dwarf<DwarfBytes>,
    /// The compilation units, sorted by offset.
    units: Vec<LazyUnit>,
    /// The address ranges of code and data, sorted by their start.
    ranges: Vec<UnitRange>,
}

struct LazyUnit {
    header: UnitHeader<DwarfBytes>,
    /// This holds `None` if the unit cannot be parsed.
    parsed: OnceLock<Option<gimli::Unit<DwarfBytes>>>,
}

/// Addresses that belong to one compilation unit.
struct UnitRange {
    addresses: Range<u64>,
    unit_offset: usize,
}

impl Units {
    pub(crate) fn read(object: MappedElf) -> Self {
        let dwarf = load_dwarf(object);
        let units: Vec<LazyUnit> = dwarf
            .units()
            .map_while(Result::ok)
            .map(|header| LazyUnit {
                header,
                parsed: OnceLock::new(),
            })
            .collect();

        let mut ranges = ranges_from_index(&dwarf);
        if ranges.is_empty() {
            ranges = ranges_from_units(&dwarf, &units);
        }
        ranges.sort_by_key(|range| range.addresses.start);

        Self {
            dwarf,
            units,
            ranges,
        }
    }

    /// Returns the unit that defines the function or the variable at an address of the file.
    pub(crate) fn at_address(&'static self, address: u64) -> Option<Unit> {
        let ranges_before = self
            .ranges
            .partition_point(|range| range.addresses.start <= address);
        let range = self.ranges[..ranges_before].last()?;

        if !range.addresses.contains(&address) {
            return None;
        }
        self.at_offset(range.unit_offset)
    }

    /// Returns the unit that contains an offset of `.debug_info`.
    pub(crate) fn at_offset(&'static self, offset: usize) -> Option<Unit> {
        let units_before = self
            .units
            .partition_point(|unit| unit.header.offset().0 <= offset);
        let unit = self.units[..units_before].last()?;

        let parsed = unit
            .parsed
            .get_or_init(|| self.dwarf.unit(unit.header).ok());
        Some(parsed.as_ref()?.unit_ref(&self.dwarf))
    }
}

/// Loads the sections of the debug information, except the location lists.
fn load_dwarf(object: MappedElf) -> Dwarf<DwarfBytes> {
    let read = |id: SectionId| section_data(object, id.name()).unwrap_or_default();

    thread::scope(|scope| {
        // Load the string section on a second thread, because it makes up half of the data that may
        // need decompressing.
        let strings_loader =
            thread::Builder::new().spawn_scoped(scope, || read(SectionId::DebugStr));

        let Ok(dwarf) = Dwarf::load(|id| {
            let data = match id {
                SectionId::DebugStr | SectionId::DebugLoc | SectionId::DebugLocLists => &[],
                _ => read(id),
            };
            Ok::<_, Infallible>(DwarfBytes::new(data, NativeEndian))
        });

        let strings = strings_loader
            .ok()
            .and_then(|loader| loader.join().ok())
            .unwrap_or_else(|| read(SectionId::DebugStr));
        Dwarf {
            debug_str: DwarfBytes::new(strings, NativeEndian).into(),
            ..dwarf
        }
    })
}

/// Reads the address ranges from the index in `.debug_aranges`, which a file may lack.
fn ranges_from_index(dwarf: &Dwarf<DwarfBytes>) -> Vec<UnitRange> {
    let mut ranges = Vec::new();
    let mut headers = dwarf.debug_aranges.headers();
    while let Ok(Some(header)) = headers.next() {
        let unit_offset = header.debug_info_offset().0;
        let mut entries = header.entries();
        while let Ok(Some(entry)) = entries.next_raw() {
            let addresses = entry.address()..entry.address().wrapping_add(entry.length());
            add_range(&mut ranges, addresses, unit_offset);
        }
    }
    ranges
}

/// Reads the address ranges from the units themselves. That is slow, because it parses each unit.
fn ranges_from_units(dwarf: &Dwarf<DwarfBytes>, units: &[LazyUnit]) -> Vec<UnitRange> {
    let mut ranges = Vec::new();
    for LazyUnit { header, .. } in units {
        let Ok(unit) = dwarf.unit(*header) else {
            continue;
        };
        let Ok(mut entries) = dwarf.unit_ranges(&unit) else {
            continue;
        };
        while let Ok(Some(entry)) = entries.next() {
            add_range(&mut ranges, entry.begin..entry.end, header.offset().0);
        }
    }
    ranges
}

/// Adds a range, or extends the previous one if only padding separates the two.
fn add_range(ranges: &mut Vec<UnitRange>, addresses: Range<u64>, unit_offset: usize) {
    let is_discarded = addresses.start <= MAX_DISCARDED_ADDRESS || addresses.is_empty();
    if is_discarded {
        return;
    }

    if let Some(previous) = ranges.last_mut()
        && previous.unit_offset == unit_offset
        && addresses.start.wrapping_sub(previous.addresses.end) < FUNCTION_ALIGNMENT
    {
        previous.addresses.end = addresses.end;
    } else {
        ranges.push(UnitRange {
            addresses,
            unit_offset,
        });
    }
}

/// Returns the directory in which the compiler ran, or an empty string if it is unknown.
pub(crate) fn directory(unit: Unit) -> &'static str {
    unit.comp_dir.map_or("", text)
}

/// Returns the bytes as a string, or an empty string if they are not UTF-8.
pub(crate) fn text(data: DwarfBytes) -> &'static str {
    data.to_string().unwrap_or_default()
}

/// Whether a unit refers to other units, as it does after link-time optimization.
pub(super) fn refers_to_others(unit: Unit) -> bool {
    let mut attributes = (1..)
        .map_while(|code| unit.abbreviations.get(code))
        .flat_map(|entry| entry.attributes());
    attributes.any(|attribute| attribute.form() == gimli::DW_FORM_ref_addr)
}
