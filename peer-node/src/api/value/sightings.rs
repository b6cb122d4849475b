//! What the reader has seen a type drop or guess, and the changes that follow from that.

use std::collections::HashSet;

use super::MAX_CHECKED_BYTES;
use super::change::{ChangeKind, ValueChange};
use super::flattened::FlatteningStruct;
use super::outline::{Outline, path_to};
use super::spelling::is_similar;
use super::token::{COMPOUND_HEADER_BYTES, ValueToken};

/// Each place is the number of bytes that were still unread there.
#[derive(Default)]
pub(super) struct Sightings {
    /// The structs that have ignored a value.
    pub(super) partly_read: Vec<PartlyReadStruct>,
    pub(super) flattening: Vec<FlatteningStruct>,
    pub(super) unknown_variant: Option<UnknownVariant>,
    /// The place of the value of the first field that only its position has identified.
    pub(super) guessed_field: Option<usize>,
    /// Whether `skip_serializing_if` has left out a field, so that it has got its default.
    pub(super) has_left_out_field: bool,
}

pub(super) struct PartlyReadStruct {
    /// The place of the first field.
    pub(super) place: usize,
    /// Empty for the fields of a variant.
    pub(super) type_name: &'static str,
    /// The names that the type reads, including its aliases.
    pub(super) fields: &'static [&'static str],
}

pub(super) struct UnknownVariant {
    /// The place after the name.
    pub(super) place: usize,
    pub(super) name: String,
}

/// A field that its struct has ignored.
pub(super) struct IgnoredField<'de> {
    pub(super) name: &'de str,
    offset: usize,
    pub(super) kind: ChangeKind,
}

impl Sightings {
    /// Returns the fields of `bytes` that the structs have ignored, without repetitions.
    pub(super) fn ignored_fields<'de>(&self, bytes: &'de [u8]) -> Vec<IgnoredField<'de>> {
        let mut seen = HashSet::new();
        let mut ignored = Vec::new();
        let mut add = |field: IgnoredField<'de>| {
            if seen.insert((field.name, field.kind.clone())) {
                ignored.push(field);
            }
        };

        for read in &self.partly_read {
            for field in read.ignored_fields(bytes) {
                add(field);
            }
        }
        if bytes.len() <= MAX_CHECKED_BYTES {
            for read in &self.flattening {
                for (part, read_as) in read.misspelled_fields(bytes) {
                    add(IgnoredField {
                        name: part.name.unwrap_or_default(),
                        offset: part.span.start,
                        kind: ChangeKind::Misspelled { read_as },
                    });
                }
            }
        }
        ignored
    }

    /// Returns the most serious change.
    pub(super) fn change(&self, bytes: &[u8]) -> Option<ValueChange> {
        let mut places = Vec::new();
        if let Some(place) = self.guessed_field {
            places.push((bytes.len() - place, ChangeKind::MatchedByPosition));
        }
        if let Some(UnknownVariant { place, name }) = &self.unknown_variant {
            let last_byte_of_name = bytes.len() - place - 1;
            let name = name.clone();
            places.push((last_byte_of_name, ChangeKind::UnknownVariant { name }));
        }
        for field in self.ignored_fields(bytes) {
            places.push((field.offset, field.kind));
        }

        // Finding a path takes a pass over the value, so find only that of the result.
        let (offset, kind) = places.into_iter().min_by_key(|(_, kind)| kind.rank())?;
        let path = path_to(bytes, offset);
        Some(ValueChange { path, kind })
    }
}

impl PartlyReadStruct {
    fn ignored_fields<'de>(&self, bytes: &'de [u8]) -> Vec<IgnoredField<'de>> {
        let first_field = bytes.len() - self.place;
        let outline = Outline {
            whole: bytes,
            start: first_field - COMPOUND_HEADER_BYTES,
        };
        let parts = outline.parts();
        let is_sent = |name: &str| parts.iter().any(|part| part.name == Some(name));
        let missing: Vec<_> = self.fields.iter().filter(|name| !is_sent(name)).collect();

        let mut ignored = Vec::new();
        for (position, part) in parts.iter().enumerate() {
            let (Some(name), Some(value)) = (part.name, part.value) else {
                continue;
            };
            // `#[serde(tag)]` adds a field to a struct, and never reads it.
            let is_tag = position == 0
                && !self.type_name.is_empty()
                && value.token() == Some(ValueToken::Str(self.type_name));
            if is_tag || self.fields.contains(&name) {
                continue;
            }

            let kind = if let Some(read_as) = missing.iter().find(|field| is_similar(field, name)) {
                let read_as = read_as.to_string();
                ChangeKind::Misspelled { read_as }
            } else if let Some(missing) = missing.first() {
                let missing = missing.to_string();
                ChangeKind::Dropped { missing }
            } else {
                ChangeKind::Surplus
            };
            let offset = part.span.start;
            ignored.push(IgnoredField { name, offset, kind });
        }
        ignored
    }
}
