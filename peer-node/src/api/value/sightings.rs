//! What the reader has seen a type drop or guess, and the changes that follow from that.

use super::change::{ChangeKind, ValueChange};
use super::outline::{Outline, path_to};
use super::spelling::is_similar;
use super::token::{COMPOUND_HEADER_BYTES, ValueToken};

/// Each place is the number of bytes that were still unread there.
#[derive(Default)]
pub(super) struct Sightings {
    /// One struct of each shape that has ignored a value.
    pub(super) partly_read: Vec<PartlyReadStruct>,
    pub(super) unknown_variant: Option<UnknownVariant>,
    /// The place of the value of the first field that only its position has identified.
    pub(super) guessed_field: Option<usize>,
    /// Whether `skip_serializing_if` has left out a field, so that it has got its default.
    pub(super) has_left_out_field: bool,
}

pub(super) struct PartlyReadStruct {
    /// The place of the first field.
    pub(super) place: usize,
    /// How many fields were written.
    pub(super) count: usize,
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
    /// `None` for the field that `#[serde(tag)]` adds to a struct, and that is never read.
    pub(super) kind: Option<ChangeKind>,
}

impl Sightings {
    /// Returns the fields of `bytes` that the partly read structs have ignored.
    pub(super) fn ignored_fields<'de>(&self, bytes: &'de [u8]) -> Vec<IgnoredField<'de>> {
        self.partly_read
            .iter()
            .flat_map(|read| read.ignored_fields(bytes))
            .collect()
    }

    /// Returns the most serious change. `ignored` comes from [`Self::ignored_fields`].
    pub(super) fn change(&self, bytes: &[u8], ignored: &[IgnoredField<'_>]) -> Option<ValueChange> {
        let mut places = Vec::new();
        if let Some(place) = self.guessed_field {
            places.push((bytes.len() - place, ChangeKind::MatchedByPosition));
        }
        if let Some(UnknownVariant { place, name }) = &self.unknown_variant {
            let last_byte_of_name = bytes.len() - place - 1;
            let name = name.clone();
            places.push((last_byte_of_name, ChangeKind::UnknownVariant { name }));
        }
        for field in ignored {
            if let Some(kind) = &field.kind {
                places.push((field.offset, kind.clone()));
            }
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
            if self.fields.contains(&name) {
                continue;
            }

            let is_tag = position == 0 && value.token() == Some(ValueToken::Str(self.type_name));
            let kind = if is_tag {
                None
            } else if let Some(read_as) = missing.iter().find(|field| is_similar(field, name)) {
                let read_as = read_as.to_string();
                Some(ChangeKind::Misspelled { read_as })
            } else if let Some(missing) = missing.first() {
                let missing = Some(missing.to_string());
                Some(ChangeKind::Dropped { missing })
            } else {
                Some(ChangeKind::Surplus)
            };
            let offset = part.span.start;
            ignored.push(IgnoredField { name, offset, kind });
        }
        ignored
    }
}
