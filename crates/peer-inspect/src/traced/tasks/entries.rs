//! Finds and reads single entries of the debug information.

use std::collections::HashMap;
use std::path::Path;

use addr2line::gimli::{
    self, AttributeValue, DebuggingInformationEntry, DwAt, DwTag, Operation, UnitOffset,
};

use crate::traced::code::units::{self, Data, Unit, Units};

/// The offset of an entry in `.debug_info`.
pub(super) type Id = usize;

/// An entry of the DWARF debug information, together with the compilation unit that contains it.
pub(super) struct DwarfEntry {
    unit: Unit,
    entry: DebuggingInformationEntry<Data>,
}

impl DwarfEntry {
    pub(super) fn tag(&self) -> DwTag {
        self.entry.tag()
    }

    pub(super) fn name(&self) -> &'static str {
        self.entry
            .attr_value(gimli::DW_AT_name)
            .and_then(|name| self.unit.attr_string(name).ok())
            .map_or("", units::text)
    }

    pub(super) fn number(&self, name: DwAt) -> Option<u64> {
        self.entry.attr(name)?.udata_value()
    }

    pub(super) fn reference(&self, name: DwAt) -> Option<Id> {
        match self.entry.attr_value(name)? {
            AttributeValue::UnitRef(offset) => self.unit.header.offset().0.checked_add(offset.0),
            AttributeValue::DebugInfoRef(offset) => Some(offset.0),
            _ => None,
        }
    }

    /// Returns the operation of a DWARF expression attribute, if the expression consists of exactly
    /// one operation.
    pub(super) fn operation(&self, name: DwAt) -> Option<Operation<Data>> {
        let mut operations = self
            .entry
            .attr(name)?
            .exprloc_value()?
            .operations(self.unit.encoding());
        operations
            .next()
            .ok()?
            .filter(|_| matches!(operations.next(), Ok(None)))
    }

    /// Returns the operations of the entry's DWARF location expression. Returns `None` unless a
    /// single expression applies throughout the entry's scope.
    pub(super) fn location(&self) -> Option<Vec<Operation<Data>>> {
        let mut operations = self
            .entry
            .attr(gimli::DW_AT_location)?
            .exprloc_value()?
            .operations(self.unit.encoding());
        std::iter::from_fn(|| operations.next().transpose())
            .collect::<Result<_, _>>()
            .ok()
    }

    /// The variables and parameters of a function that are in scope at an address of the file.
    pub(super) fn in_scope(&self, address: u64) -> Vec<Self> {
        let tags = [
            gimli::DW_TAG_variable,
            gimli::DW_TAG_formal_parameter,
            gimli::DW_TAG_lexical_block,
        ];
        let variables = |entry: Self| match entry.tag() {
            gimli::DW_TAG_lexical_block if entry.contains(address) => entry.in_scope(address),
            gimli::DW_TAG_lexical_block => Vec::new(),
            _ => vec![entry],
        };
        self.below(1, &tags)
            .into_iter()
            .flat_map(variables)
            .collect()
    }

    fn contains(&self, address: u64) -> bool {
        let Ok(mut ranges) = self.unit.die_ranges(&self.entry) else {
            return false;
        };
        std::iter::from_fn(|| ranges.next().ok()?)
            .any(|range| (range.begin..range.end).contains(&address))
    }

    /// Returns the file and line at which the entry is declared.
    pub(super) fn declared(&self) -> Option<(String, u64)> {
        let header = self.unit.line_program.as_ref()?.header();
        let file = header.file(self.number(gimli::DW_AT_decl_file)?)?;
        let text = |value| self.unit.attr_string(value).map_or("", units::text);
        let folder = file
            .directory(header)
            .filter(|_| file.directory_index() != 0)
            .map_or("", text);
        let path = Path::new(units::directory(self.unit))
            .join(folder)
            .join(text(file.path_name()));
        Some((
            path.to_str()?.to_owned(),
            self.number(gimli::DW_AT_decl_line)?,
        ))
    }

    /// Returns the entry's descendants that have one of these tags, at most `depth` levels down.
    pub(super) fn below(&self, depth: isize, tags: &[DwTag]) -> Vec<Self> {
        let mut found = Vec::new();
        let Ok(mut raw) = self.unit.entries_raw(Some(self.entry.offset())) else {
            return found;
        };
        loop {
            let (offset, level) = (raw.next_offset(), raw.next_depth());
            match raw.read_abbreviation() {
                Ok(Some(kind)) if raw.skip_attributes(kind.attributes()).is_ok() => {
                    if 0 < level && level <= depth && tags.contains(&kind.tag()) {
                        found.extend(self.unit.entry(offset).map(|entry| Self {
                            unit: self.unit,
                            entry,
                        }));
                    }
                }
                Ok(None) => {}
                _ => return found,
            }
            if raw.next_depth() <= 0 {
                return found;
            }
        }
    }
}

/// Lookup tables that can only be built by a pass over a whole compilation unit.
#[derive(Default)]
struct Index {
    /// The start and end offsets of each namespace's entries.
    namespaces: Vec<(Id, Id)>,
    /// Functions and static variables, with their addresses.
    defined: Vec<(u64, Id)>,
}

impl Index {
    fn of(unit: Unit) -> gimli::Result<Self> {
        let (mut index, mut raw, start) = (
            Self::default(),
            unit.entries_raw(None)?,
            unit.header.offset().0,
        );
        // For each ancestor of the current entry: its index in `namespaces`, or `None` if it is not
        // a namespace.
        let mut open: Vec<Option<usize>> = Vec::new();
        while !raw.is_empty() {
            let id = start + raw.next_offset().0;
            let Some(kind) = raw.read_abbreviation()? else {
                if let Some(Some(namespace)) = open.pop() {
                    index.namespaces[namespace].1 = id;
                }
                continue;
            };
            let mut attributes = kind.attributes();
            match (kind.tag(), attributes) {
                (gimli::DW_TAG_subprogram, [first, rest @ ..])
                    if first.name() == gimli::DW_AT_low_pc =>
                {
                    let address = unit.attr_address(raw.read_attribute(*first)?.value())?;
                    index.defined.extend(address.map(|address| (address, id)));
                    attributes = rest;
                }
                (gimli::DW_TAG_variable, _) if open.len() == 1 => {
                    match (DwarfEntry {
                        unit,
                        entry: unit.entry(UnitOffset(id - start))?,
                    })
                    .operation(gimli::DW_AT_location)
                    {
                        Some(Operation::Address { address }) => index.defined.push((address, id)),
                        Some(Operation::AddressIndex { index: at }) => {
                            index.defined.push((unit.address(at)?, id))
                        }
                        _ => {}
                    }
                }
                _ => {}
            }
            raw.skip_attributes(attributes)?;
            if kind.has_children() && kind.tag() == gimli::DW_TAG_namespace {
                open.push(Some(index.namespaces.len()));
                index.namespaces.push((id, id));
            } else if kind.has_children() {
                open.push(None);
            }
        }
        Ok(index)
    }
}

pub(super) struct Entries {
    units: &'static Units,
    indexes: HashMap<usize, Index>,
}

impl Entries {
    pub(super) fn of(units: &'static Units) -> Self {
        Self {
            units,
            indexes: HashMap::new(),
        }
    }

    pub(super) fn get(&self, id: Id) -> Option<DwarfEntry> {
        let unit = self.units.at_offset(id)?;
        Some(DwarfEntry {
            unit,
            entry: unit.entry(UnitOffset(id - unit.header.offset().0)).ok()?,
        })
    }

    /// The function or the vtable that begins at an address of the file.
    pub(super) fn at_address(&mut self, address: u64) -> Option<DwarfEntry> {
        let (_, id) = *self
            .index(self.units.at_address(address)?)
            .defined
            .iter()
            .find(|(at, _)| *at == address)?;
        self.get(id)
    }

    /// Returns the entry that `DW_AT_abstract_origin` refers to, or else `entry` itself. For a
    /// function that is inlined somewhere, only the abstract origin has the names and types.
    pub(super) fn origin(&self, entry: DwarfEntry) -> DwarfEntry {
        entry
            .reference(gimli::DW_AT_abstract_origin)
            .and_then(|id| self.get(id))
            .unwrap_or(entry)
    }

    /// Returns the path of the namespaces that enclose an entry, such as `tokio::sync::`.
    pub(super) fn namespace(&mut self, id: Id) -> String {
        let Some(unit) = self.units.at_offset(id) else {
            return String::new();
        };
        let (mut rest, mut around) = (&self.index(unit).namespaces[..], Vec::new());
        while let [(start, end), more @ ..] = rest
            && *start < id
        {
            if id < *end {
                around.push(*start);
            }
            rest = more;
        }
        around
            .into_iter()
            .filter_map(|id| self.get(id))
            .flat_map(|entry| [entry.name(), "::"])
            .collect()
    }

    fn index(&mut self, unit: Unit) -> &Index {
        self.indexes
            .entry(unit.header.offset().0)
            .or_insert_with(|| Index::of(unit).unwrap_or_default())
    }
}
