//! Reads serde values from terms.
//!
//! The deserializer accepts the forms that Erlang code commonly uses. A `String` can come from an
//! atom, a string or a binary, and a struct can come from a map, a record or a list of pairs.

use std::borrow::Cow;

use peer_base::os::byte_vec;
use serde::de::value::BorrowedBytesDeserializer;
use serde::de::{
    DeserializeSeed, EnumAccess, IntoDeserializer, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::display::shown;
use super::error::InvalidTerm;
use super::mapping::{ATOM, TERM, is_name, is_none, snake};
use super::reader::{Reader, Token, magnitude, signed};
use super::writer::{BYTES, TRUE};

type Result<T, E = InvalidTerm> = std::result::Result<T, E>;

/// Deserializes one term whose nesting depth has already been checked.
#[derive(Debug)]
pub(crate) struct Deserializer<'de> {
    reader: Reader<'de>,
    /// The position of the reader before the most recent token.
    last: Reader<'de>,
    /// Whether the term is the bare atom `ok` or `error`, read as a `Result`. The missing payload
    /// is then read as `()`, so that `error` becomes `Err(())`.
    is_result: bool,
}

impl<'de> Deserializer<'de> {
    pub(crate) fn new(reader: Reader<'de>) -> Self {
        Self {
            last: reader.clone(),
            reader,
            is_result: false,
        }
    }

    fn next(&mut self) -> Result<Token<'de>> {
        self.last = self.reader.clone();
        Ok(self.reader.next()?)
    }

    /// Rewinds the reader to the start of the most recent token.
    fn back(&mut self) {
        self.reader = self.last.clone();
    }

    /// Returns a type mismatch error for the term that starts at the most recent token.
    fn wrong<T>(&self, wanted: &str) -> Result<T> {
        Err(InvalidTerm::new(format_args!(
            "expected {wanted}, got {}",
            shown(self.last.rest())
        )))
    }

    fn integer<V: Visitor<'de>>(&self, token: &Token<'_>, visitor: V) -> Result<V::Value> {
        let (is_negative, digits) = match token {
            Token::Integer(number) => return visitor.visit_i64(*number),
            Token::Big {
                is_negative,
                digits,
            } => (*is_negative, digits),
            _ => return self.wrong("an integer"),
        };
        let magnitude = magnitude(digits);
        match (
            magnitude,
            magnitude.and_then(|magnitude| signed(is_negative, magnitude)),
        ) {
            (_, Some(number)) => match u64::try_from(number) {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => visitor.visit_i128(number),
            },
            (Some(magnitude), None) if !is_negative => visitor.visit_u128(magnitude),
            _ => self.wrong("an integer of at most 128 bits"),
        }
    }

    /// Visits the items of a list. If `length` is given, a tuple is also accepted, and the number
    /// of items must match.
    fn items<V: Visitor<'de>>(
        &mut self,
        token: Token<'de>,
        length: Option<usize>,
        visitor: V,
    ) -> Result<V::Value> {
        let is_list = matches!(token, Token::List(_));
        let Some(items) = Items::of(&token, length.is_some()) else {
            return self.wrong("a list");
        };
        if let Some(length) = length.filter(|length| *length != items.left()) {
            return self.wrong(&format!("{length} items"));
        }
        let value = self.sequence(items, visitor)?;
        if is_list && self.reader.next()? != Token::Nil {
            return Err(InvalidTerm::new("the list is improper"));
        }
        Ok(value)
    }

    fn sequence<V: Visitor<'de>>(&mut self, mut items: Items<'de>, visitor: V) -> Result<V::Value> {
        let value = visitor.visit_seq(Sequence {
            of: self,
            items: &mut items,
        })?;
        match items.left() {
            0 => Ok(value),
            left => Err(InvalidTerm::new(format_args!(
                "the term has {left} more items than expected"
            ))),
        }
    }

    fn pairs<V: Visitor<'de>>(&mut self, token: &Token<'de>, visitor: V) -> Result<V::Value> {
        let mut field_names = None;
        let (left, is_map) = match token {
            Token::Record { fields, names, .. } => {
                let names = field_names.insert(Reader::new(names));
                let (_module, _record) = (names.skip()?, names.skip()?);
                (*fields, true)
            }
            Token::Map(pairs) => (*pairs, true),
            Token::Nil => (0, true),
            Token::List(pairs) => (*pairs, false),
            _ => return self.wrong("a map"),
        };
        let mut pairs = PairAccess {
            of: self,
            left,
            is_map,
            is_flag: false,
            field_names,
            key: &[],
        };
        let value = visitor.visit_map(&mut pairs)?;
        if pairs.left > 0 {
            return Err(InvalidTerm::new(format_args!(
                "the term has {} more pairs than expected",
                pairs.left
            )));
        }
        if !is_map && self.reader.next()? != Token::Nil {
            return Err(InvalidTerm::new("the list is improper"));
        }
        Ok(value)
    }
}

macro_rules! as_another {
    ($($name:ident)* => $other:ident) => { $(
        fn $name<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.$other(visitor)
        }
    )* };
}

impl<'de> serde::Deserializer<'de> for &mut Deserializer<'de> {
    type Error = InvalidTerm;

    as_another!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 => deserialize_u128);
    as_another!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 => deserialize_u128);
    as_another!(deserialize_string => deserialize_str);
    as_another!(deserialize_byte_buf => deserialize_bytes);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Atom(atom) => match &*atom {
                "true" => visitor.visit_bool(true),
                "false" => visitor.visit_bool(false),
                atom if is_none(atom) => visitor.visit_unit(),
                atom => visitor.visit_str(atom),
            },
            Token::Float(number) => visitor.visit_f64(number),
            Token::Binary(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => visitor.visit_borrowed_str(text),
                Err(_) => visitor.visit_borrowed_bytes(bytes),
            },
            token @ (Token::Integer(_) | Token::Big { .. }) => self.integer(&token, visitor),
            token @ (Token::Map(_) | Token::Record { .. }) => self.pairs(&token, visitor),
            Token::Tuple(items) => self.sequence(Items::Terms(items), visitor),
            token @ (Token::Text(_) | Token::Nil | Token::List(_)) => {
                self.items(token, None, visitor)
            }
            _ => self.wrong("plain data (use `peer::erlang::Term` to accept any term)"),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Atom(atom) if atom == "true" => visitor.visit_bool(true),
            Token::Atom(atom) if atom == "false" => visitor.visit_bool(false),
            _ => self.wrong("`true` or `false`"),
        }
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if let Some(number) = self.reader.small_integer() {
            return visitor.visit_i64(number);
        }
        let token = self.next()?;
        self.integer(&token, visitor)
    }

    /// Rejects a float outside the range of `f32`, which serde would turn into infinity.
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if matches!(self.next()?, Token::Float(number) if (number as f32).is_infinite()) {
            return self.wrong("a float in the range of `f32`");
        }
        self.back();
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Float(number) => visitor.visit_f64(number),
            Token::Integer(number) => visitor.visit_i64(number),
            _ => self.wrong("a float"),
        }
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Integer(number) => match u32::try_from(number).ok().and_then(char::from_u32) {
                Some(char) => visitor.visit_char(char),
                None => self.wrong("a character"),
            },
            _ => {
                self.back();
                self.deserialize_str(visitor)
            }
        }
    }

    /// Rejects the atoms `true`, `false`, `undefined` and `nil`, because Erlang functions return
    /// them in place of a string.
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if let Token::Atom(atom) = self.next()?
            && (is_none(&atom) || atom == "true" || atom == "false")
        {
            return self.wrong("a text");
        }
        self.back();
        match self.reader.text()? {
            Some(Cow::Borrowed(text)) => visitor.visit_borrowed_str(text),
            Some(Cow::Owned(text)) => visitor.visit_string(text),
            None => self.wrong("a text"),
        }
    }

    /// Reads a struct key. A key that is not text is converted to its printed form, so that serde
    /// treats it as an unknown field.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let all = self.reader.clone();
        if let Some(text) = self.reader.text()? {
            return visitor.visit_str(&text);
        }
        self.reader = all;
        visitor.visit_str(&shown(self.reader.skip()?))
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Binary(bytes) | Token::Text(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Nil => visitor.visit_borrowed_bytes(&[]),
            _ => self.wrong("a binary"),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Atom(atom) if is_none(&atom) => return visitor.visit_none(),
            Token::Tuple(2) if self.reader.atom().is_ok_and(|atom| atom == "some") => {}
            _ => self.back(),
        }
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Atom(atom) if atom == "ok" || is_none(&atom) || self.is_result => {
                visitor.visit_unit()
            }
            // `[]` (an empty argument list) and `{}` also count as `()`.
            Token::Nil | Token::Tuple(0) => visitor.visit_unit(),
            _ => self.wrong("`ok`"),
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        match self.next()? {
            Token::Atom(atom) if snake(name).eq(atom.chars()) => visitor.visit_unit(),
            _ => self.wrong(&format!("`{}`", snake(name).collect::<String>())),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        match name {
            TERM => {
                visitor.visit_newtype_struct(BorrowedBytesDeserializer::new(self.reader.skip()?))
            }
            ATOM => match self.next()? {
                Token::Atom(atom) => visitor.visit_newtype_struct(atom.into_deserializer()),
                _ => self.wrong("an atom"),
            },
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Binary(bytes) if byte_vec::is_visitor::<V>() => byte_vec::visit::<V, _>(bytes),
            token => self.items(token, None, visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        let token = self.next()?;
        self.items(token, Some(length), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let token = self.next()?;
        self.pairs(&token, visitor)
    }

    /// Besides maps and lists of pairs, accepts an Erlang record: a tuple of the struct's name
    /// followed by its fields.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let token = self.next()?;
        if token == Token::Tuple(fields.len() + 1)
            && self.reader.atom().is_ok_and(|atom| is_name(name, &atom))
        {
            return self.sequence(Items::Terms(fields.len()), visitor);
        }
        self.pairs(&token, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let items = match self.next()? {
            Token::Tuple(items @ 1..) => items - 1,
            _ => {
                self.back();
                0
            }
        };
        let all = self.last.clone();
        let Some(atom) = self.reader.text()? else {
            return Deserializer::new(all).wrong("an atom or a tuple");
        };
        let is_result = name == "Result";
        let variant = match &*atom {
            "error" if is_result => Cow::Borrowed("Err"),
            _ => variants
                .iter()
                .find(|name| is_name(name, &atom))
                .map_or(atom, |name| Cow::Borrowed(*name)),
        };
        visitor.visit_enum(Variant {
            of: self,
            all,
            items,
            variant,
            is_result,
        })
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.reader.skip()?;
        visitor.visit_unit()
    }
}

struct Sequence<'a, 'de> {
    of: &'a mut Deserializer<'de>,
    items: &'a mut Items<'de>,
}

impl<'de> SeqAccess<'de> for Sequence<'_, 'de> {
    type Error = InvalidTerm;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        match self.items {
            Items::Terms(0) | Items::Bytes([]) => Ok(None),
            Items::Terms(left) => {
                *left -= 1;
                seed.deserialize(&mut *self.of).map(Some)
            }
            Items::Bytes([byte, rest @ ..]) => {
                let byte = Reader::new(&BYTES[usize::from(*byte)]);
                *self.items = Items::Bytes(rest);
                seed.deserialize(&mut Deserializer::new(byte)).map(Some)
            }
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.items.left())
    }
}

/// The remaining items of a sequence that is being deserialized.
enum Items<'a> {
    Terms(usize),
    Bytes(&'a [u8]),
}

impl<'a> Items<'a> {
    /// Returns the items of a list, a string or a binary. A tuple is accepted only if the target
    /// type has a fixed length (`is_fixed`).
    fn of(token: &Token<'a>, is_fixed: bool) -> Option<Self> {
        match *token {
            Token::Tuple(items) if is_fixed => Some(Self::Terms(items)),
            Token::List(items) => Some(Self::Terms(items)),
            Token::Nil => Some(Self::Terms(0)),
            Token::Text(bytes) | Token::Binary(bytes) => Some(Self::Bytes(bytes)),
            _ => None,
        }
    }

    fn left(&self) -> usize {
        match self {
            Self::Terms(left) => *left,
            Self::Bytes(bytes) => bytes.len(),
        }
    }
}

/// The pairs of a map, or of a list of pairs.
struct PairAccess<'a, 'de> {
    of: &'a mut Deserializer<'de>,
    left: usize,
    is_map: bool,
    /// Whether the current key is a bare atom without a value. For example, the atom `binary` in an
    /// option list is short for `{binary, true}`.
    is_flag: bool,
    /// A reader for the field names of a native record. The encoding lists all field names before
    /// the first value.
    field_names: Option<Reader<'de>>,
    /// The encoded current key, for error messages.
    key: &'de [u8],
}

impl<'de> MapAccess<'de> for &mut PairAccess<'_, 'de> {
    type Error = InvalidTerm;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        if let Some(names) = &mut self.field_names {
            self.key = names.skip()?;
            return seed
                .deserialize(&mut Deserializer::new(Reader::new(self.key)))
                .map(Some);
        }
        self.is_flag = false;
        if !self.is_map {
            match self.of.next()? {
                Token::Tuple(2) => {}
                Token::Atom(_) => {
                    self.of.back();
                    self.is_flag = true;
                }
                _ => return self.of.wrong("a pair"),
            }
        }
        self.key = self.of.reader.rest();
        seed.deserialize(&mut *self.of).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let value = match self.is_flag {
            true => seed.deserialize(&mut Deserializer::new(Reader::new(TRUE))),
            false => seed.deserialize(&mut *self.of),
        };
        value.map_err(|error| error.within(self.key))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// An enum variant, encoded as an atom or as a tuple that begins with an atom.
struct Variant<'a, 'de> {
    of: &'a mut Deserializer<'de>,
    /// A reader positioned at the start of the variant's whole term.
    all: Reader<'de>,
    /// The number of tuple items after the variant's atom.
    items: usize,
    variant: Cow<'de, str>,
    is_result: bool,
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = InvalidTerm;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(mut self, seed: V) -> Result<(V::Value, Self)> {
        let name = std::mem::take(&mut self.variant).into_deserializer();
        seed.deserialize(name).map(|variant| (variant, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = InvalidTerm;

    fn unit_variant(self) -> Result<()> {
        if self.items == 0 {
            Ok(())
        } else {
            Deserializer::new(self.all).wrong("an atom")
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        let mut all = Deserializer::new(self.all);
        match self.items {
            1 => seed.deserialize(self.of),
            0 if self.is_result => {
                all.is_result = true;
                seed.deserialize(&mut all)
            }
            _ => all.wrong("a tuple of two items"),
        }
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        if self.items != length {
            return Deserializer::new(self.all).wrong(&format!("an atom and {length} items"));
        }
        self.of.sequence(Items::Terms(length), visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        if self.items != 1 {
            return Deserializer::new(self.all).wrong("an atom and a map");
        }
        let token = self.of.next()?;
        self.of.pairs(&token, visitor)
    }
}
