//! Finds and reads single entries of the debug information.

use std::collections::HashMap;
use std::path::Path;

use addr2line::gimli::{
    self, AttributeValue, DebuggingInformationEntry, DwAt, DwTag, Operation, OperationIter,
    UnitOffset,
};

use crate::traced::code::units::{self, DwarfBytes, Unit, Units};

/// The offset of an entry in `.debug_info`.
pub(super) type EntryId = usize;

/// The source line at which something is declared.
pub(super) struct Declaration {
    pub(super) file: String,
    pub(super) line: u64,
}

/// An entry of the DWARF debug information, together with the compilation unit that contains it.
pub(super) struct DwarfEntry {
    unit: Unit,
    entry: DebuggingInformationEntry<DwarfBytes>,
}

impl DwarfEntry {
    fn read(unit: Unit, offset: UnitOffset) -> gimli::Result<Self> {
        let entry = unit.entry(offset)?;
        Ok(Self { unit, entry })
    }

    pub(super) fn tag(&self) -> DwTag {
        self.entry.tag()
    }

    /// Returns the entry's name, or an empty string if it has none.
    pub(super) fn name(&self) -> &'static str {
        self.entry
            .attr_value(gimli::DW_AT_name)
            .and_then(|name| self.unit.attr_string(name).ok())
            .map_or("", units::text)
    }

    /// Returns the value of an attribute that is an unsigned number.
    pub(super) fn number(&self, attribute: DwAt) -> Option<u64> {
        self.entry.attr(attribute)?.udata_value()
    }

    /// Returns the entry that an attribute refers to.
    pub(super) fn reference(&self, attribute: DwAt) -> Option<EntryId> {
        match self.entry.attr_value(attribute)? {
            AttributeValue::UnitRef(offset) => unit_start(self.unit).checked_add(offset.0),
            AttributeValue::DebugInfoRef(offset) => Some(offset.0),
            _ => None,
        }
    }

    /// Returns the type of a variable or a field, or the type that a pointer type points to.
    pub(super) fn type_id(&self) -> Option<EntryId> {
        self.reference(gimli::DW_AT_type)
    }

    fn operations(&self, attribute: DwAt) -> Option<OperationIter<DwarfBytes>> {
        let expression = self.entry.attr(attribute)?.exprloc_value()?;
        Some(expression.operations(self.unit.encoding()))
    }

    /// Returns the operation of a DWARF expression attribute, if the expression consists of exactly
    /// one operation.
    pub(super) fn single_operation(&self, attribute: DwAt) -> Option<Operation<DwarfBytes>> {
        let mut operations = self.operations(attribute)?;
        let first = operations.next().ok()??;
        match operations.next() {
            Ok(None) => Some(first),
            _ => None,
        }
    }

    /// Returns the operations of the entry's DWARF location expression. Returns `None` unless a
    /// single expression applies throughout the entry's scope.
    pub(super) fn location(&self) -> Option<Vec<Operation<DwarfBytes>>> {
        let mut operations = self.operations(gimli::DW_AT_location)?;
        let mut location = Vec::new();
        while let Some(operation) = operations.next().ok()? {
            location.push(operation);
        }
        Some(location)
    }

    /// Returns the variables and parameters of a function that are in scope at an address of the
    /// file.
    pub(super) fn variables_in_scope(&self, address: u64) -> Vec<Self> {
        let children = self.children(&[
            gimli::DW_TAG_variable,
            gimli::DW_TAG_formal_parameter,
            gimli::DW_TAG_lexical_block,
        ]);

        let mut variables = Vec::new();
        for child in children {
            if child.tag() != gimli::DW_TAG_lexical_block {
                variables.push(child);
            } else if child.contains_address(address) {
                variables.extend(child.variables_in_scope(address));
            }
        }
        variables
    }

    /// Returns whether the code of a function or a block includes an address of the file.
    fn contains_address(&self, address: u64) -> bool {
        let Ok(mut ranges) = self.unit.die_ranges(&self.entry) else {
            return false;
        };
        while let Ok(Some(range)) = ranges.next() {
            if (range.begin..range.end).contains(&address) {
                return true;
            }
        }
        false
    }

    pub(super) fn declaration(&self) -> Option<Declaration> {
        let header = self.unit.line_program.as_ref()?.header();
        let file = header.file(self.number(gimli::DW_AT_decl_file)?)?;
        let text = |value| self.unit.attr_string(value).map_or("", units::text);

        // Directory 0 is the directory of the unit itself, with which the path begins anyway.
        let directory = match file.directory_index() {
            0 => "",
            _ => file.directory(header).map_or("", text),
        };
        let path = Path::new(units::directory(self.unit))
            .join(directory)
            .join(text(file.path_name()));

        Some(Declaration {
            file: path.to_str()?.to_owned(),
            line: self.number(gimli::DW_AT_decl_line)?,
        })
    }

    /// Returns the entry's children that have one of these tags.
    pub(super) fn children(&self, tags: &[DwTag]) -> Vec<Self> {
        self.descendants(1, tags)
    }

    /// Returns the entry's descendants that have one of these tags, at most `max_depth` levels
    /// down. If the debug information is malformed, returns those that precede the error.
    pub(super) fn descendants(&self, max_depth: isize, tags: &[DwTag]) -> Vec<Self> {
        let mut found = Vec::new();
        // The cursor starts at this entry itself, which has the depth 0.
        let Ok(mut cursor) = self.unit.entries_raw(Some(self.entry.offset())) else {
            return found;
        };

        loop {
            let offset = cursor.next_offset();
            let depth = cursor.next_depth();
            let Ok(abbreviation) = cursor.read_abbreviation() else {
                return found;
            };

            // An entry without an abbreviation only ends a list of children.
            if let Some(abbreviation) = abbreviation {
                let Ok(()) = cursor.skip_attributes(abbreviation.attributes()) else {
                    return found;
                };
                let is_wanted =
                    0 < depth && depth <= max_depth && tags.contains(&abbreviation.tag());
                if is_wanted && let Ok(entry) = Self::read(self.unit, offset) {
                    found.push(entry);
                }
            }

            if cursor.next_depth() <= 0 {
                return found;
            }
        }
    }
}

/// Returns the offset of a compilation unit in `.debug_info`.
fn unit_start(unit: Unit) -> usize {
    unit.header.offset().0
}

/// A namespace, which encloses the entries between its own entry and `end`.
struct Namespace {
    id: EntryId,
    end: EntryId,
}

/// A function or a static variable.
struct Definition {
    /// Its address in the file.
    address: u64,
    id: EntryId,
}

/// Lookup tables that can only be built by a pass over a whole compilation unit.
#[derive(Default)]
struct UnitIndex {
    /// The namespaces, ordered by id.
    namespaces: Vec<Namespace>,
    definitions: Vec<Definition>,
}

impl UnitIndex {
    fn build(unit: Unit) -> gimli::Result<Self> {
        let mut index = Self::default();
        let mut cursor = unit.entries_raw(None)?;
        let start = unit_start(unit);
        // For each ancestor of the current entry: its index in `namespaces`, or `None` if it is not
        // a namespace.
        let mut ancestors: Vec<Option<usize>> = Vec::new();

        while !cursor.is_empty() {
            let offset = cursor.next_offset();
            let id = start + offset.0;
            let Some(abbreviation) = cursor.read_abbreviation()? else {
                // The children of the innermost ancestor end here.
                if let Some(Some(namespace)) = ancestors.pop() {
                    index.namespaces[namespace].end = id;
                }
                continue;
            };

            let mut unread_attributes = abbreviation.attributes();
            let address = match (abbreviation.tag(), unread_attributes) {
                (gimli::DW_TAG_subprogram, [first, rest @ ..])
                    if first.name() == gimli::DW_AT_low_pc =>
                {
                    unread_attributes = rest;
                    unit.attr_address(cursor.read_attribute(*first)?.value())?
                }
                // A vtable is a variable whose only ancestor is the unit.
                (gimli::DW_TAG_variable, _) if ancestors.len() == 1 => {
                    address_of_static(&DwarfEntry::read(unit, offset)?)?
                }
                _ => None,
            };
            if let Some(address) = address {
                index.definitions.push(Definition { address, id });
            }
            cursor.skip_attributes(unread_attributes)?;

            if abbreviation.has_children() {
                if abbreviation.tag() == gimli::DW_TAG_namespace {
                    ancestors.push(Some(index.namespaces.len()));
                    index.namespaces.push(Namespace { id, end: id });
                } else {
                    ancestors.push(None);
                }
            }
        }
        Ok(index)
    }
}

/// Returns the address of a variable in the file, if it has a fixed one.
fn address_of_static(variable: &DwarfEntry) -> gimli::Result<Option<u64>> {
    match variable.single_operation(gimli::DW_AT_location) {
        Some(Operation::Address { address }) => Ok(Some(address)),
        Some(Operation::AddressIndex { index }) => variable.unit.address(index).map(Some),
        _ => Ok(None),
    }
}

/// The debug information of one file.
pub(super) struct DebugInfo {
    units: &'static Units,
    /// The indexes that were needed so far, keyed by the offset of their unit.
    indexes: HashMap<usize, UnitIndex>,
}

impl DebugInfo {
    pub(super) fn new(units: &'static Units) -> Self {
        Self {
            units,
            indexes: HashMap::new(),
        }
    }

    pub(super) fn get(&self, id: EntryId) -> Option<DwarfEntry> {
        let unit = self.units.at_offset(id)?;
        DwarfEntry::read(unit, UnitOffset(id - unit_start(unit))).ok()
    }

    /// Returns the function or the vtable that begins at an address of the file.
    pub(super) fn at_address(&mut self, address: u64) -> Option<DwarfEntry> {
        let unit = self.units.at_address(address)?;
        let definitions = &self.index(unit).definitions;
        let id = definitions
            .iter()
            .find(|definition| definition.address == address)?
            .id;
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
    pub(super) fn namespace(&mut self, id: EntryId) -> String {
        let Some(unit) = self.units.at_offset(id) else {
            return String::new();
        };

        // This loop runs over many namespaces for each type. In an unoptimized build, a slice
        // pattern is faster than an iterator.
        let mut enclosing = Vec::new();
        let mut remaining = &self.index(unit).namespaces[..];
        while let [namespace, rest @ ..] = remaining
            && namespace.id < id
        {
            if id < namespace.end {
                enclosing.push(namespace.id);
            }
            remaining = rest;
        }

        enclosing
            .into_iter()
            .filter_map(|id| self.get(id))
            .flat_map(|namespace| [namespace.name(), "::"])
            .collect()
    }

    fn index(&mut self, unit: Unit) -> &UnitIndex {
        self.indexes
            .entry(unit_start(unit))
            .or_insert_with(|| UnitIndex::build(unit).unwrap_or_default())
    }
}
