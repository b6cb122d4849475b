//! Gives a visitor the parts of a sequence, a map, a struct or a variant.
//!
//! A *part* is one item, entry or field. For a field that `skip_serializing_if` has left out, the
//! writer stores a *placeholder*, so that later fields keep their positions. A placeholder counts
//! as a part, but the visitor never sees it: `read_field_name` returns `None` for it.
//!
//! Positions are *shifted* if the same position means another field or variant to the reading type
//! than to the writing one. This module records signs of that in the reader's [`Ambiguities`], so
//! that the caller can distrust a value that was matched by position.

use std::marker::PhantomData;

use serde::de::{DeserializeSeed, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Ambiguities, ValueReader};
use crate::api::value::error::{Result, ValueError};
use crate::api::value::flattened::FlatteningStruct;
use crate::api::value::sightings::UnknownVariant;
use crate::api::value::spelling::is_similar;
use crate::api::value::token::{MAX_DEPTH, ValueToken, damaged_error, tag, too_deep_error};

/// The names of the fields or the variants that a type reads.
pub(super) type ExpectedNames = &'static [&'static str];

/// What the parts are, and how the visitor gets them.
#[derive(Clone, Copy)]
pub(super) enum CompoundLayout<'de> {
    /// The items of a sequence.
    Items,
    /// These bytes, as a sequence.
    Bytes(&'de [u8]),
    /// The fields of a struct, as a sequence.
    FieldValues(ExpectedNames),
    /// The keys and values of a map.
    Entries,
    /// The fields of a struct, as a map.
    Fields,
    /// The fields of a struct, as a map. Each key is the one of these names that resembles the
    /// written name, or else the position of the field.
    RenamedFields(ExpectedNames),
    /// The variant with this name, as a map with one entry.
    Variant(&'de str),
}

pub(super) struct CompoundReader<'a, 'de> {
    reader: &'a mut ValueReader<'de>,
    layout: CompoundLayout<'de>,
    count: usize,
    /// How many parts have been begun.
    position: usize,
}

impl<'a, 'de> CompoundReader<'a, 'de> {
    /// Prepares to read `count` parts. Even if the whole is the key of a map, its parts are not.
    pub(super) fn new(
        reader: &'a mut ValueReader<'de>,
        layout: CompoundLayout<'de>,
        count: usize,
    ) -> Self {
        reader.is_json_key = false;
        Self {
            reader,
            layout,
            count,
            position: 0,
        }
    }

    /// Passes the parts to `visitor`, as a sequence or a map. Fails if it leaves a part unread.
    pub(super) fn visit<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        if self.reader.depth >= MAX_DEPTH {
            return Err(too_deep_error());
        }

        self.reader.depth += 1;
        let result = match self.layout {
            CompoundLayout::Items | CompoundLayout::Bytes(_) | CompoundLayout::FieldValues(_) => {
                visitor.visit_seq(&mut self)
            }
            CompoundLayout::Entries
            | CompoundLayout::Fields
            | CompoundLayout::RenamedFields(_)
            | CompoundLayout::Variant(_) => visitor.visit_map(&mut self),
        };
        self.reader.depth -= 1;

        if self.position < self.count && result.is_ok() {
            self.check_no_part_is_unread()?;
        }
        result
    }

    /// Fails if the visitor has returned before the last part. Only placeholders may remain, and
    /// this method consumes them.
    fn check_no_part_is_unread(&mut self) -> Result<()> {
        let parts_read = self.position;
        let has_next = self.advance()?;
        if has_next {
            let expected = format!("a length of {parts_read}");
            return Err(ValueError::invalid_length(self.count, &expected.as_str()));
        }
        Ok(())
    }

    /// Makes the next item or key the reader's next value, passing over placeholders. Returns
    /// false at the end.
    fn advance(&mut self) -> Result<bool> {
        while self.position < self.count {
            let position = self.position;
            self.position += 1;

            // An item or a key that is not a token of the input becomes the pending token.
            self.reader.pending = match self.layout {
                CompoundLayout::Items | CompoundLayout::Entries => None,
                CompoundLayout::Bytes(bytes) => Some(ValueToken::Unsigned {
                    value: bytes[position].into(),
                    tag: tag::U8,
                }),
                CompoundLayout::Variant(name) => Some(ValueToken::Str(name)),
                CompoundLayout::Fields => {
                    let Some(name) = self.reader.input.read_field_name()? else {
                        self.reader.sightings.has_left_out_field = true;
                        continue;
                    };
                    Some(ValueToken::Str(name))
                }
                CompoundLayout::RenamedFields(fields) => {
                    let Some(name) = self.reader.input.read_field_name()? else {
                        continue;
                    };
                    Some(self.renamed_field_key(name, position, fields))
                }
                // The reader chooses this layout only for a struct without placeholders.
                CompoundLayout::FieldValues(fields) => {
                    let Some(name) = self.reader.input.read_field_name()? else {
                        return Err(damaged_error());
                    };
                    if is_at_other_position(name, position, fields) {
                        self.reader.ambiguities.may_be_shifted = true;
                    }
                    if let Some(&field) = fields.get(position)
                        && field != name
                        && !is_similar(field, name)
                    {
                        self.record_guess();
                    }
                    None
                }
            };
            return Ok(true);
        }
        Ok(false)
    }

    /// Returns the key for the field that was written as `name`: the same or a similar name among
    /// `fields`, or else the field's position.
    fn renamed_field_key(
        &mut self,
        name: &'de str,
        position: usize,
        fields: ExpectedNames,
    ) -> ValueToken<'de> {
        if fields.contains(&name) {
            return ValueToken::Str(name);
        }
        if let Some(similar) = fields.iter().find(|field| is_similar(field, name)) {
            return ValueToken::Str(similar);
        }

        // If the counts differ, one of the two types may lack a field, which shifts the positions.
        // That is not certain, because `fields` also includes aliases.
        if self.count != fields.len() {
            self.reader.ambiguities.may_be_shifted = true;
        }
        self.record_guess();
        ValueToken::Unsigned {
            value: position as u128,
            tag: tag::U64,
        }
    }

    /// Records that only its position identifies the field whose value comes next.
    fn record_guess(&mut self) {
        let place = self.reader.input.unread.len();
        self.reader.sightings.guessed_field.get_or_insert(place);
    }
}

/// Whether the reading type has a field or a variant of this name at another position.
fn is_at_other_position(name: &str, position: usize, names: ExpectedNames) -> bool {
    names.get(position) != Some(&name) && names.contains(&name)
}

impl<'de> SeqAccess<'de> for CompoundReader<'_, 'de> {
    type Error = ValueError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        let has_next = self.advance()?;
        if !has_next {
            return Ok(None);
        }
        seed.deserialize(&mut *self.reader).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.count - self.position)
    }
}

impl<'de> MapAccess<'de> for CompoundReader<'_, 'de> {
    type Error = ValueError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        let has_next = self.advance()?;
        if !has_next {
            return Ok(None);
        }

        // JSON has every key as a string, so the reader converts between strings and other scalars
        // while this flag is set.
        self.reader.is_json_key = self.reader.imitates_json();
        let key = seed.deserialize(&mut *self.reader);
        self.reader.is_json_key = false;
        key.map(Some)
    }

    fn next_key<K: Deserialize<'de>>(&mut self) -> Result<Option<K>> {
        if self.position == 0
            && matches!(
                self.layout,
                CompoundLayout::Entries | CompoundLayout::Fields
            )
        {
            let read = FlatteningStruct::with_keys::<K>(self.reader.input.unread.len());
            self.reader.sightings.flattening.extend(read);
        }
        self.next_key_seed(PhantomData::<K>)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.reader)
    }

    fn size_hint(&self) -> Option<usize> {
        SeqAccess::size_hint(self)
    }
}

/// A variant whose name or index is the reader's next value.
pub(super) struct VariantReader<'a, 'de> {
    reader: &'a mut ValueReader<'de>,
    has_value: bool,
}

impl<'a, 'de> VariantReader<'a, 'de> {
    /// Makes the identifier of the variant that begins with `token` the reader's next value.
    /// Returns `None` if `token` cannot begin a variant. As in JSON, a string, a char or an index
    /// counts as a unit variant, and a map or a struct with one entry as a variant with a value.
    pub(super) fn begin(
        reader: &'a mut ValueReader<'de>,
        token: ValueToken<'de>,
        variants: ExpectedNames,
    ) -> Result<Option<Self>> {
        let (identifier, has_value) = match token {
            ValueToken::Variant {
                index,
                name,
                has_value,
            } => {
                let identifier = if reader.is_by_position() {
                    identify_by_position(index, name, variants, &mut reader.ambiguities)
                } else {
                    identify_by_name(name, variants, &mut reader.ambiguities)
                };
                (identifier, has_value)
            }
            ValueToken::Str(_) | ValueToken::Char(_) | ValueToken::Unsigned { .. } => {
                (token, false)
            }
            ValueToken::Map(1) => (reader.next()?, true),
            ValueToken::Struct {
                count: 1,
                has_skips: false,
            } => {
                let name = reader.input.read_field_name()?.ok_or_else(damaged_error)?;
                (ValueToken::Str(name), true)
            }
            _ => return Ok(None),
        };

        // The name of a written variant has been looked up already, which suffices if it is known.
        let may_be_unknown =
            reader.ambiguities.has_unknown_name || !matches!(token, ValueToken::Variant { .. });
        if may_be_unknown && let ValueToken::Str(name) = identifier {
            record_if_unknown(reader, name, variants);
        }

        reader.pending = Some(identifier);
        // Even if the enum is the key of a map, the reader must not convert its parts like JSON
        // keys.
        reader.is_json_key = false;
        Ok(Some(Self { reader, has_value }))
    }

    /// Calls `read` for the content of the variant. Fails if it was written as a unit variant.
    fn read_value<T>(self, read: impl FnOnce(&mut ValueReader<'de>) -> Result<T>) -> Result<T> {
        if !self.has_value {
            return Err(ValueError::new(
                "invalid type: unit variant, expected a variant with a value",
            ));
        }
        self.reader.nested(read)
    }
}

/// Records a variant that the type does not declare. If the type accepts it nevertheless, as with
/// `#[serde(other)]`, the name is lost. A type without any declared names has its own way.
fn record_if_unknown(reader: &mut ValueReader<'_>, name: &str, variants: ExpectedNames) {
    if variants.is_empty() || variants.contains(&name) {
        return;
    }

    reader.ambiguities.has_unknown_name = true;
    let place = reader.input.unread.len();
    let unknown = &mut reader.sightings.unknown_variant;
    unknown.get_or_insert_with(|| UnknownVariant {
        place,
        name: name.to_owned(),
    });
}

/// Identifies a written variant by its index, unless the reading type has its name elsewhere.
fn identify_by_position<'de>(
    index: u32,
    name: &'de str,
    variants: ExpectedNames,
    ambiguities: &mut Ambiguities,
) -> ValueToken<'de> {
    if is_at_other_position(name, index as usize, variants) {
        return ValueToken::Str(name);
    }

    let has_similar_name = variants
        .get(index as usize)
        .is_some_and(|expected| is_similar(expected, name));
    if !has_similar_name {
        ambiguities.may_be_shifted = true;
    }
    ValueToken::Unsigned {
        value: index.into(),
        tag: tag::U32,
    }
}

/// Identifies a written variant by its name, and records if that name cannot select the variant.
fn identify_by_name<'de>(
    name: &'de str,
    variants: ExpectedNames,
    ambiguities: &mut Ambiguities,
) -> ValueToken<'de> {
    // `rename_all` or an alias can give two variants the same name, which selects the earlier one.
    let selects_variant = match variants.iter().position(|variant| *variant == name) {
        Some(first) => !variants[first + 1..].contains(&name),
        None => false,
    };

    if !selects_variant {
        ambiguities.has_unknown_name = true;
    }
    ValueToken::Str(name)
}

impl<'de> EnumAccess<'de> for VariantReader<'_, 'de> {
    type Error = ValueError;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de> VariantAccess<'de> for VariantReader<'_, 'de> {
    type Error = ValueError;

    fn unit_variant(self) -> Result<()> {
        if self.has_value {
            <()>::deserialize(self.reader)
        } else {
            Ok(())
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        self.read_value(|reader| seed.deserialize(reader))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.read_value(|reader| reader.deserialize_seq(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: ExpectedNames,
        visitor: V,
    ) -> Result<V::Value> {
        // serde gives the fields of a variant no struct name.
        self.read_value(|reader| reader.deserialize_struct("", fields, visitor))
    }
}
