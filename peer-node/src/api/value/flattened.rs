//! Finds a field that a struct with a `flatten` field reads under another spelling.
//!
//! Such a struct does not list its fields, and copies those that it does not know into a buffer, so
//! the reader does not see it ignore them. But serde's derive generates an enum for its keys, with
//! one variant for each of its own fields and one for all other names. Parsing a name as that enum
//! tells whether the struct declares the field, and runs none of the user's code.
//!
//! The name of that enum, `__Field`, is private to serde. If it changes, this module finds nothing,
//! and each value is still decoded as before. `ARCHITECTURE.md` says why there is no public way.

use std::any::type_name;
use std::mem;

use serde::Deserialize;
use serde::de::value::StrDeserializer;

use super::error::ValueError;
use super::outline::{Outline, Part};
use super::spelling::{to_camel_case, to_snake_case};
use super::token::COMPOUND_HEADER_BYTES;

/// A name that no field has.
const UNKNOWN_NAME: &str = "\0";

pub(super) struct FlatteningStruct {
    /// The number of bytes that were still unread at the first field.
    place: usize,
    /// Whether the struct itself, and not a flattened part of it, reads this name.
    declares: fn(&str) -> bool,
}

impl FlatteningStruct {
    /// Returns the struct at `place` if `K`, the type of its keys, shows a `flatten` field.
    pub(super) fn with_keys<'de, K: Deserialize<'de>>(place: usize) -> Option<Self> {
        // The key of a plain struct keeps no unknown name, so it has nothing to drop.
        if !mem::needs_drop::<K>() || !type_name::<K>().contains("::__Field") {
            return None;
        }
        Some(Self {
            place,
            declares: is_declared::<K>,
        })
    }

    /// Returns each field that was sent in place of one that the struct declares, with the name of
    /// the latter.
    pub(super) fn misspelled_fields<'de>(&self, bytes: &'de [u8]) -> Vec<(Part<'de>, String)> {
        let outline = Outline {
            whole: bytes,
            start: bytes.len() - self.place - COMPOUND_HEADER_BYTES,
        };
        let parts = outline.parts();
        let sent: Vec<&str> = parts.iter().filter_map(|part| part.name).collect();

        let mut misspelled = Vec::new();
        for part in parts {
            let Some(name) = part.name else { continue };
            // An empty field most likely arrives as it is, even if it is dropped.
            if part.is_empty() || (self.declares)(name) {
                continue;
            }

            let read_as = [to_snake_case(name), to_camel_case(name)]
                .into_iter()
                .find(|other| (self.declares)(other.as_str()) && !sent.contains(&other.as_str()));
            if let Some(read_as) = read_as {
                misspelled.push((part, read_as));
            }
        }
        misspelled
    }
}

fn is_declared<'de, K: Deserialize<'de>>(name: &str) -> bool {
    let key = K::deserialize(StrDeserializer::<ValueError>::new(name));
    let unknown = K::deserialize(StrDeserializer::<ValueError>::new(UNKNOWN_NAME));
    match (key, unknown) {
        (Ok(key), Ok(unknown)) => mem::discriminant(&key) != mem::discriminant(&unknown),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_type_with_another_name_is_not_examined() {
        #[derive(Deserialize)]
        #[serde(field_identifier, rename_all = "snake_case")]
        enum Key {
            LeaderId,
            Other(String),
        }

        // It behaves like the enum that serde generates.
        let unknown = Key::deserialize(StrDeserializer::<ValueError>::new("term"));
        assert!(matches!(unknown, Ok(Key::Other(name)) if name == "term"));
        assert!(is_declared::<Key>("leader_id"));

        assert!(FlatteningStruct::with_keys::<Key>(0).is_none());
    }
}
