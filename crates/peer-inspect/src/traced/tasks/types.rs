//! The layouts of Rust types, from the debug information.

use std::collections::{BTreeSet, HashMap};

use addr2line::gimli::{self, DW_AT_type, DW_TAG_member};
use peer_base::diag::libraries::UnrecognisedItem;

use super::entries::{DwarfEntry, Entries, Id};

/// How deep a search looks into the fields of a type.
const DEPTH: u32 = 14;

#[derive(Default)]
pub(super) struct Type {
    pub(super) id: Id,
    /// The type name, with generic arguments. A pointer's name includes the pointee's path.
    pub(super) name: &'static str,
    /// The full path without generic arguments, such as `tokio::sync::mutex::Mutex`.
    pub(super) path: String,
    pub(super) size: u64,
    pub(super) alignment: u64,
    /// The pointee type, if this type is a pointer.
    pub(super) target: Option<Id>,
    /// The fields of a struct, or the variants of an enum.
    pub(super) members: Vec<Member>,
    /// The offset and the size of the discriminant of an enum.
    pub(super) tag: Option<(u64, u64)>,
}

pub(super) struct Member {
    pub(super) name: &'static str,
    pub(super) offset: u64,
    pub(super) of: Id,
    /// The discriminant, if this member is an enum variant. At most one variant has no
    /// discriminant. That variant matches all remaining values.
    pub(super) value: Option<u64>,
    /// For a state of an async function, the file and the line of its `await`.
    pub(super) declared: Option<(String, u64)>,
}

impl Type {
    /// Whether it is the future of an async function, block or closure.
    pub(super) fn is_async(&self) -> bool {
        self.name.starts_with("{async_") && self.tag.is_some()
    }

    pub(super) fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }
}

/// A part of a value: its offset and its type.
pub(super) type Part = (u64, &'static Type);

/// The types of one file. Like the file, they stay in memory until this process exits.
pub(super) struct Types {
    pub(super) entries: Entries,
    known: HashMap<Id, &'static Type>,
    /// The private names of libraries that this file has turned out to lack so far.
    pub(super) unrecognised: BTreeSet<UnrecognisedItem>,
}

impl Types {
    pub(super) fn of(entries: Entries) -> Self {
        Self {
            entries,
            known: HashMap::new(),
            unrecognised: BTreeSet::new(),
        }
    }

    /// Returns the type with this id, or an empty type if it cannot be read.
    pub(super) fn get(&mut self, id: Id) -> &'static Type {
        if let Some(known) = self.known.get(&id) {
            return known;
        }
        let found = &*Box::leak(Box::new(self.read(id).unwrap_or_default()));
        self.known.insert(id, found);
        found
    }

    fn read(&mut self, id: Id) -> Option<Type> {
        let entry = self.entries.get(id)?;
        let [size, alignment] = [gimli::DW_AT_byte_size, gimli::DW_AT_alignment]
            .map(|it| entry.number(it).unwrap_or(0));
        let mut found = Type {
            id,
            name: entry.name(),
            size,
            alignment,
            ..Type::default()
        };
        match entry.tag() {
            gimli::DW_TAG_pointer_type => {
                return Some(Type {
                    target: entry.reference(DW_AT_type),
                    size: 8,
                    ..found
                });
            }
            gimli::DW_TAG_structure_type => {}
            _ => return Some(found),
        }
        found.path = self.entries.namespace(id) + found.name.split('<').next()?;
        for child in entry.below(1, &[DW_TAG_member, gimli::DW_TAG_variant_part]) {
            if child.tag() == DW_TAG_member {
                found.members.extend(member(&child, None));
                continue;
            }
            for part in child.below(1, &[DW_TAG_member, gimli::DW_TAG_variant]) {
                if part.tag() == DW_TAG_member {
                    let tag = member(&part, None)?;
                    found.tag = Some((
                        tag.offset,
                        self.entries.get(tag.of)?.number(gimli::DW_AT_byte_size)?,
                    ));
                } else {
                    let value = part.number(gimli::DW_AT_discr_value);
                    found
                        .members
                        .extend(member(part.below(1, &[DW_TAG_member]).first()?, value));
                }
            }
        }
        Some(found)
    }

    /// Follows a path of field names. Each field may be inside wrappers such as `UnsafeCell`.
    pub(super) fn field(&mut self, from: Part, names: &[&str]) -> Option<Part> {
        names.iter().try_fold(from, |from, name| {
            let (offset, owner) = self.find(from, &|it| it.member(name).is_some())?;
            let member = owner.member(name)?;
            Some((offset + member.offset, self.get(member.of)))
        })
    }

    /// Returns the first part of a value whose type satisfies `wanted`.
    pub(super) fn find(&mut self, from: Part, wanted: &dyn Fn(&Type) -> bool) -> Option<Part> {
        self.search(from, DEPTH, &mut |_, part| wanted(part.1).then_some(part))
    }

    /// Finds the first pointer field in `of` that leads to a value of the type `path`. The value
    /// may be nested inside the pointee. Returns the pointer's offset in `of`, and the value's
    /// offset and type in the pointee.
    pub(super) fn behind(&mut self, of: &'static Type, path: &str) -> Option<(u64, Part)> {
        self.search((0, of), DEPTH, &mut |types, (offset, pointer)| {
            let target = types.get(pointer.target?);
            Some((
                offset,
                types.find((0, target), &|it| it.path.starts_with(path))?,
            ))
        })
    }

    fn search<T>(
        &mut self,
        from: Part,
        depth: u32,
        found: &mut dyn FnMut(&mut Self, Part) -> Option<T>,
    ) -> Option<T> {
        found(self, from).or_else(|| {
            from.1.members.iter().find_map(|member| {
                let part = (from.0 + member.offset, self.get(member.of));
                self.search(part, depth.checked_sub(1)?, found)
            })
        })
    }
}

fn member(entry: &DwarfEntry, value: Option<u64>) -> Option<Member> {
    let offset = entry
        .number(gimli::DW_AT_data_member_location)
        .filter(|offset| *offset <= u32::MAX.into())?;
    Some(Member {
        name: entry.name(),
        offset,
        of: entry.reference(DW_AT_type)?,
        value,
        declared: entry.declared(),
    })
}
