//! Gives a visitor the parts of a sequence, a map, a struct or a variant.

use serde::de::{DeserializeSeed, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::Reader;
use crate::api::value::error::{Result, ValueError};
use crate::api::value::token::{MAX_DEPTH, Token, damaged, tag, too_deep};

/// The names of the fields or the variants that a type reads.
pub(super) type Names = &'static [&'static str];

/// What the parts are, and how the visitor gets them.
#[derive(Clone, Copy)]
pub(super) enum Layout<'de> {
    Items,
    /// These bytes, as a sequence.
    Bytes(&'de [u8]),
    /// The fields of a struct, as a sequence.
    FieldValues(Names),
    Entries,
    /// The fields of a struct, as a map.
    Fields,
    /// The fields of a struct, as a map. Each key is the one of these names that resembles the
    /// written name, or else the position of the field.
    RenamedFields(Names),
    /// The variant with this name, as a map with one entry.
    Variant(&'de str),
}

pub(super) struct Parts<'a, 'de> {
    reader: &'a mut Reader<'de>,
    layout: Layout<'de>,
    count: usize,
    /// How many parts have been begun.
    position: usize,
}

impl<'a, 'de> Parts<'a, 'de> {
    pub(super) fn new(reader: &'a mut Reader<'de>, layout: Layout<'de>, count: usize) -> Self {
        reader.is_json_key = false;
        Self {
            reader,
            layout,
            count,
            position: 0,
        }
    }

    pub(super) fn visit<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        if self.reader.depth >= MAX_DEPTH {
            return Err(too_deep());
        }

        self.reader.depth += 1;
        let result = match self.layout {
            Layout::Items | Layout::Bytes(_) | Layout::FieldValues(_) => {
                visitor.visit_seq(&mut self)
            }
            _ => visitor.visit_map(&mut self),
        };
        self.reader.depth -= 1;

        if self.position < self.count && result.is_ok() {
            self.refuse_rest()?;
        }
        result
    }

    /// Fails unless the parts that the visitor has left are all skipped fields.
    fn refuse_rest(&mut self) -> Result<()> {
        let expected = self.position;
        match self.advance()? {
            Some(()) => Err(ValueError::invalid_length(
                self.count,
                &format!("a length of {expected}").as_str(),
            )),
            None => Ok(()),
        }
    }

    /// Makes the next item or key the reader's next value. Returns `None` at the end.
    fn advance(&mut self) -> Result<Option<()>> {
        while self.position < self.count {
            let position = self.position;
            self.position += 1;

            self.reader.pending = match self.layout {
                Layout::Items | Layout::Entries => None,
                Layout::Bytes(bytes) => Some(Token::Unsigned {
                    value: bytes[position].into(),
                    tag: tag::U8,
                }),
                Layout::Variant(name) => Some(Token::Str(name)),
                Layout::Fields => {
                    let Some(name) = self.reader.input.field()? else {
                        continue;
                    };
                    Some(Token::Str(name))
                }
                Layout::RenamedFields(fields) => {
                    let Some(name) = self.reader.input.field()? else {
                        continue;
                    };
                    Some(self.renamed(name, position, fields))
                }
                Layout::FieldValues(fields) => {
                    let name = self.reader.input.field()?.ok_or_else(damaged)?;
                    self.reader.doubts.may_be_shifted |= is_elsewhere(name, position, fields);
                    None
                }
            };
            return Ok(Some(()));
        }
        Ok(None)
    }

    fn renamed(&mut self, name: &'de str, position: usize, fields: Names) -> Token<'de> {
        if fields.contains(&name) {
            return Token::Str(name);
        }
        if let Some(similar) = fields.iter().find(|field| is_similar(field, name)) {
            return Token::Str(similar);
        }
        // The names include aliases. Without those, another count means that one side skips a
        // field.
        self.reader.doubts.may_be_shifted |= self.count != fields.len();
        Token::Unsigned {
            value: position as u128,
            tag: tag::U64,
        }
    }
}

/// Whether the reading type has a field of this name at another position.
fn is_elsewhere(name: &str, position: usize, fields: Names) -> bool {
    fields.get(position) != Some(&name) && fields.contains(&name)
}

impl<'de> SeqAccess<'de> for Parts<'_, 'de> {
    type Error = ValueError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        let Some(()) = self.advance()? else {
            return Ok(None);
        };
        seed.deserialize(&mut *self.reader).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.count - self.position)
    }
}

impl<'de> MapAccess<'de> for Parts<'_, 'de> {
    type Error = ValueError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        let Some(()) = self.advance()? else {
            return Ok(None);
        };
        self.reader.is_json_key = self.reader.is_json();
        let key = seed.deserialize(&mut *self.reader);
        self.reader.is_json_key = false;
        key.map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.reader)
    }

    fn size_hint(&self) -> Option<usize> {
        SeqAccess::size_hint(self)
    }
}

/// A variant whose name or index is the reader's next value.
pub(super) struct Variant<'a, 'de> {
    reader: &'a mut Reader<'de>,
    has_value: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    /// Returns `None` if `token` cannot begin a variant. As in JSON, a string and a map with one
    /// entry can.
    pub(super) fn begin(
        reader: &'a mut Reader<'de>,
        token: Token<'de>,
        variants: Names,
    ) -> Result<Option<Self>> {
        let (identifier, has_value) = match token {
            Token::Variant {
                index,
                name,
                has_value,
            } if reader.is_by_position() => {
                let at_index = variants.get(index as usize);
                if at_index != Some(&name) && variants.contains(&name) {
                    (Token::Str(name), has_value)
                } else {
                    reader.doubts.may_be_shifted |=
                        !at_index.is_some_and(|other| is_similar(other, name));
                    (
                        Token::Unsigned {
                            value: index.into(),
                            tag: tag::U32,
                        },
                        has_value,
                    )
                }
            }
            Token::Variant {
                index,
                name,
                has_value,
            } => {
                let index = index as usize;
                reader.doubts.has_unknown_name |= if variants.get(index) == Some(&name) {
                    // `rename_all` can give two variants the same name.
                    variants[..index].contains(&name)
                } else {
                    !variants.contains(&name)
                };
                (Token::Str(name), has_value)
            }
            Token::Str(_) | Token::Char(_) | Token::Unsigned { .. } => (token, false),
            Token::Map(1) => (reader.next()?, true),
            Token::Struct {
                count: 1,
                has_skips: false,
            } => (Token::Str(reader.input.field()?.ok_or_else(damaged)?), true),
            _ => return Ok(None),
        };

        reader.pending = Some(identifier);
        reader.is_json_key = false;
        Ok(Some(Self { reader, has_value }))
    }

    fn value<T>(self, read: impl FnOnce(&mut Reader<'de>) -> Result<T>) -> Result<T> {
        if !self.has_value {
            return Err(ValueError::new(
                "invalid type: unit variant, expected a variant with a value",
            ));
        }
        self.reader.nested(read)
    }
}

/// Whether `rename_all` could turn one name into the other.
fn is_similar(name: &str, other: &str) -> bool {
    letters(name).eq(letters(other))
}

fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars()
        .filter(|letter| letter.is_alphanumeric())
        .map(|letter| letter.to_ascii_lowercase())
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = ValueError;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = ValueError;

    fn unit_variant(self) -> Result<()> {
        if self.has_value {
            <()>::deserialize(self.reader)
        } else {
            Ok(())
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        self.value(|reader| seed.deserialize(reader))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.value(|reader| reader.deserialize_seq(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value> {
        self.value(|reader| reader.deserialize_struct("", fields, visitor))
    }
}
