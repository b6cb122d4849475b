//! The layouts of Rust types, from the debug information.

use std::collections::{BTreeSet, HashMap};

use addr2line::gimli::{self, DW_TAG_member};
use peer_base::diag::libraries::{EvidenceLoss, UnrecognisedItem};

use super::entries::{DebugInfo, Declaration, DwarfEntry, EntryId};

/// The size of a thin pointer, in bytes.
pub(super) const POINTER_SIZE: u64 = 8;

/// How deep a search looks into the fields of a type.
const MAX_SEARCH_DEPTH: u32 = 14;

#[derive(Default)]
pub(super) struct Type {
    pub(super) id: EntryId,
    /// The type name, with generic arguments. A pointer's name includes the pointee's path.
    pub(super) name: &'static str,
    /// The full path without generic arguments, such as `tokio::sync::mutex::Mutex`.
    pub(super) path: String,
    pub(super) size: u64,
    pub(super) alignment: u64,
    /// The pointee type, if this type is a pointer.
    pub(super) pointee: Option<EntryId>,
    /// The fields of a struct, or the variants of an enum.
    pub(super) members: Vec<Member>,
    /// Where the discriminant is, if this type is an enum.
    pub(super) discriminant: Option<Discriminant>,
}

impl Type {
    /// Returns whether this type is the future of an async function, block or closure.
    pub(super) fn is_async(&self) -> bool {
        self.name.starts_with("{async_") && self.discriminant.is_some()
    }

    pub(super) fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }
}

/// The place of the number that says which variant an enum value has.
#[derive(Clone, Copy)]
pub(super) struct Discriminant {
    pub(super) offset: u64,
    pub(super) size: u64,
}

/// A field of a struct, or a variant of an enum.
pub(super) struct Member {
    pub(super) name: &'static str,
    pub(super) offset: u64,
    pub(super) type_id: EntryId,
    /// The value of the discriminant, if this member is an enum variant. At most one variant has no
    /// such value. That variant matches all remaining values.
    pub(super) discriminant_value: Option<u64>,
    /// For a state of an async function, the source line of its `await`.
    pub(super) declaration: Option<Declaration>,
}

impl Member {
    fn read(entry: &DwarfEntry) -> Option<Self> {
        let offset = entry
            .number(gimli::DW_AT_data_member_location)
            .filter(|offset| *offset <= u32::MAX.into())?;
        Some(Self {
            name: entry.name(),
            offset,
            type_id: entry.type_id()?,
            discriminant_value: None,
            declaration: entry.declaration(),
        })
    }
}

/// A part of a value, which may be nested in several fields.
#[derive(Clone, Copy)]
pub(super) struct Part {
    /// The offset from the start of the whole value.
    pub(super) offset: u64,
    pub(super) ty: &'static Type,
}

impl Part {
    pub(super) fn whole(ty: &'static Type) -> Self {
        Self { offset: 0, ty }
    }
}

/// A value that another value points to.
#[derive(Clone, Copy)]
pub(super) struct Pointee {
    /// The offset of the pointer in the pointing value.
    pointer_offset: u64,
    /// The value, as a part of what the pointer points to.
    pub(super) part: Part,
}

impl Pointee {
    /// Returns the route from the pointing value to this offset behind the pointer.
    pub(super) fn route_to(self, target_offset: u64) -> PointerRoute {
        PointerRoute {
            pointer_offset: self.pointer_offset,
            target_offset,
        }
    }
}

/// Describes how to get from a value to an address: read the pointer at `pointer_offset` in the
/// value, and add `target_offset` to it.
#[derive(Clone, Copy)]
pub(super) struct PointerRoute {
    pub(super) pointer_offset: u64,
    pub(super) target_offset: u64,
}

impl PointerRoute {
    /// Returns the route to the very address that the pointer at this offset contains.
    pub(super) fn direct(pointer_offset: u64) -> Self {
        Self {
            pointer_offset,
            target_offset: 0,
        }
    }
}

/// The types of one file. Like the file, they stay in memory until this process exits.
pub(super) struct Types {
    pub(super) debug_info: DebugInfo,
    cache: HashMap<EntryId, &'static Type>,
    /// The private names of libraries that this file has turned out to lack so far.
    pub(super) unrecognised: BTreeSet<UnrecognisedItem>,
}

impl Types {
    pub(super) fn new(debug_info: DebugInfo) -> Self {
        Self {
            debug_info,
            cache: HashMap::new(),
            unrecognised: BTreeSet::new(),
        }
    }

    /// Returns the type with this id, or an empty type if it cannot be read.
    pub(super) fn get(&mut self, id: EntryId) -> &'static Type {
        if let Some(cached) = self.cache.get(&id) {
            return cached;
        }

        let ty: &'static Type = Box::leak(Box::new(self.read(id).unwrap_or_default()));
        self.cache.insert(id, ty);
        ty
    }

    fn read(&mut self, id: EntryId) -> Option<Type> {
        let entry = self.debug_info.get(id)?;
        let mut ty = Type {
            id,
            name: entry.name(),
            size: entry.number(gimli::DW_AT_byte_size).unwrap_or(0),
            alignment: entry.number(gimli::DW_AT_alignment).unwrap_or(0),
            ..Type::default()
        };

        match entry.tag() {
            gimli::DW_TAG_pointer_type => {
                ty.pointee = entry.type_id();
                ty.size = POINTER_SIZE;
            }
            // The debug information describes an enum with fields as a struct that has variants.
            gimli::DW_TAG_structure_type => {
                let name_without_arguments = ty.name.split('<').next()?;
                ty.path = self.debug_info.namespace(id) + name_without_arguments;

                for child in entry.children(&[DW_TAG_member, gimli::DW_TAG_variant_part]) {
                    if child.tag() == gimli::DW_TAG_variant_part {
                        self.read_variants(&child, &mut ty)?;
                    } else if let Some(field) = Member::read(&child) {
                        ty.members.push(field);
                    }
                }
            }
            _ => {}
        }
        Some(ty)
    }

    /// Adds the discriminant and the variants of an enum to `ty`. Returns `None` if they are
    /// malformed.
    fn read_variants(&self, variant_part: &DwarfEntry, ty: &mut Type) -> Option<()> {
        for child in variant_part.children(&[DW_TAG_member, gimli::DW_TAG_variant]) {
            if child.tag() == DW_TAG_member {
                let field = Member::read(&child)?;
                let integer_type = self.debug_info.get(field.type_id)?;
                ty.discriminant = Some(Discriminant {
                    offset: field.offset,
                    size: integer_type.number(gimli::DW_AT_byte_size)?,
                });
            } else if let Some(variant) = Member::read(child.children(&[DW_TAG_member]).first()?) {
                ty.members.push(Member {
                    discriminant_value: child.number(gimli::DW_AT_discr_value),
                    ..variant
                });
            }
        }
        Some(())
    }

    /// Reads a layout that every known version of a library has. If `read` fails, records that the
    /// library's type `path` has changed, and which evidence is lost by that.
    pub(super) fn require<T>(
        &mut self,
        path: &'static str,
        loss: EvidenceLoss,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        let layout = read(self);
        if layout.is_none() {
            self.unrecognised.insert(UnrecognisedItem { loss, path });
        }
        layout
    }

    /// Returns the part of a value that is this member of `owner`.
    pub(super) fn part_of(&mut self, owner: Part, member: &Member) -> Part {
        Part {
            offset: owner.offset + member.offset,
            ty: self.get(member.type_id),
        }
    }

    /// Follows a path of field names. Each field may be inside wrappers such as `UnsafeCell`.
    pub(super) fn find_field(&mut self, start: Part, names: &[&str]) -> Option<Part> {
        let mut part = start;
        for name in names {
            let owner = self.find_part(part, &|ty| ty.member(name).is_some())?;
            part = self.part_of(owner, owner.ty.member(name)?);
        }
        Some(part)
    }

    /// Returns the first part within `start` whose type is wanted. That may be `start` itself.
    pub(super) fn find_part(
        &mut self,
        start: Part,
        is_wanted: &dyn Fn(&Type) -> bool,
    ) -> Option<Part> {
        self.search(start, MAX_SEARCH_DEPTH, &mut |_, part| {
            is_wanted(part.ty).then_some(part)
        })
    }

    /// Finds the first pointer within `ty` that leads to a value whose type path starts with
    /// `path`. That value may be nested inside what the pointer points to.
    pub(super) fn find_pointee(&mut self, ty: &'static Type, path: &str) -> Option<Pointee> {
        self.search(Part::whole(ty), MAX_SEARCH_DEPTH, &mut |types, pointer| {
            let target = Part::whole(types.get(pointer.ty.pointee?));
            Some(Pointee {
                pointer_offset: pointer.offset,
                part: types.find_part(target, &|ty| ty.path.starts_with(path))?,
            })
        })
    }

    /// Visits a part and then its members, depth first, until `visit` returns a result.
    fn search<T>(
        &mut self,
        part: Part,
        depth_left: u32,
        visit: &mut dyn FnMut(&mut Self, Part) -> Option<T>,
    ) -> Option<T> {
        if let Some(result) = visit(self, part) {
            return Some(result);
        }
        if depth_left == 0 {
            return None;
        }

        for member in &part.ty.members {
            let inner = self.part_of(part, member);
            if let Some(result) = self.search(inner, depth_left - 1, visit) {
                return Some(result);
            }
        }
        None
    }
}
