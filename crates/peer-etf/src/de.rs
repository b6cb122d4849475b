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

use super::big_integer;
use super::display::format_for_error;
use super::error::InvalidTerm;
use super::mapping::{ATOM, TERM, atom_matches_name, is_none, to_snake_case};
use super::reader::{Reader, Token, char_from_code};
use super::writer::{BYTE_TERMS, TRUE};

type Result<T, E = InvalidTerm> = std::result::Result<T, E>;

/// Deserializes one term whose nesting depth has already been checked.
#[derive(Debug)]
pub(crate) struct Deserializer<'de> {
    reader: Reader<'de>,
    /// The position of the reader before the most recent token.
    before_token: Reader<'de>,
    /// Whether the term is the bare atom `ok` or `error`, read as a `Result`. The missing payload
    /// is then read as `()`, so that `error` becomes `Err(())`.
    is_bare_result: bool,
}

impl<'de> Deserializer<'de> {
    pub(crate) fn new(reader: Reader<'de>) -> Self {
        Self {
            before_token: reader.clone(),
            reader,
            is_bare_result: false,
        }
    }

    fn next_token(&mut self) -> Result<Token<'de>> {
        self.before_token = self.reader.clone();
        Ok(self.reader.next()?)
    }

    /// Rewinds the reader to the start of the most recent token.
    fn unread_token(&mut self) {
        self.reader = self.before_token.clone();
    }

    /// Returns a type mismatch error for the term that starts at the most recent token.
    fn mismatch<T>(&self, expected: &str) -> Result<T> {
        Err(InvalidTerm::new(format_args!(
            "expected {expected}, got {}",
            format_for_error(self.before_token.rest())
        )))
    }

    /// Reads the tail of a list whose items have been read.
    fn expect_end_of_list(&mut self) -> Result<()> {
        match self.reader.next()? {
            Token::Nil => Ok(()),
            _ => Err(InvalidTerm::new("the list is improper")),
        }
    }

    fn deserialize_integer<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        if let Some(number) = self.reader.take_small_integer() {
            return visitor.visit_i64(number);
        }
        let token = self.next_token()?;
        self.visit_integer(&token, visitor)
    }

    /// Visits an integer as the first of `i64`, `u64`, `i128` and `u128` in which it fits.
    fn visit_integer<V: Visitor<'de>>(&self, token: &Token<'_>, visitor: V) -> Result<V::Value> {
        let (is_negative, digits) = match *token {
            Token::Integer(number) => return visitor.visit_i64(number),
            Token::Big {
                is_negative,
                digits,
            } => (is_negative, digits),
            _ => return self.mismatch("an integer"),
        };

        if let Some(number) = big_integer::to_i128(is_negative, digits) {
            return match u64::try_from(number) {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => visitor.visit_i128(number),
            };
        }
        match big_integer::to_u128(digits) {
            Some(number) if !is_negative => visitor.visit_u128(number),
            _ => self.mismatch("an integer of at most 128 bits"),
        }
    }

    /// Visits the items of a list, a string or a binary. If the target type has a `fixed_length`, a
    /// tuple is also accepted, and the number of items must match.
    fn visit_list<V: Visitor<'de>>(
        &mut self,
        token: Token<'de>,
        fixed_length: Option<usize>,
        visitor: V,
    ) -> Result<V::Value> {
        let items = match token {
            Token::Tuple(count) if fixed_length.is_some() => Items::Terms(count),
            Token::List(count) => Items::Terms(count),
            Token::Nil => Items::Terms(0),
            Token::Text(bytes) | Token::Binary(bytes) => Items::Bytes(bytes),
            _ => return self.mismatch("a list"),
        };
        if let Some(length) = fixed_length
            && length != items.len()
        {
            return self.mismatch(&format!("{length} items"));
        }

        let value = self.visit_items(items, visitor)?;
        if matches!(token, Token::List(_)) {
            self.expect_end_of_list()?;
        }
        Ok(value)
    }

    /// Visits the items, and fails if the visitor does not take all of them.
    fn visit_items<V: Visitor<'de>>(
        &mut self,
        mut items: Items<'de>,
        visitor: V,
    ) -> Result<V::Value> {
        let value = visitor.visit_seq(ItemAccess {
            deserializer: self,
            items: &mut items,
        })?;

        match items.len() {
            0 => Ok(value),
            left => Err(InvalidTerm::new(format_args!(
                "the term has {left} more items than expected"
            ))),
        }
    }

    /// Visits the pairs of a map, a native record or a list of pairs, and fails if the visitor does
    /// not take all of them.
    fn visit_pairs<V: Visitor<'de>>(&mut self, token: &Token<'de>, visitor: V) -> Result<V::Value> {
        let (count, source) = match *token {
            Token::Record { fields, names, .. } => {
                let mut field_names = Reader::new(names);
                let _module = field_names.skip()?;
                let _record = field_names.skip()?;
                (fields, PairSource::Record { field_names })
            }
            Token::Map(pairs) => (pairs, PairSource::Map),
            Token::Nil => (0, PairSource::Map),
            Token::List(pairs) => (pairs, PairSource::List),
            _ => return self.mismatch("a map"),
        };

        let mut pairs = PairAccess {
            deserializer: self,
            source,
            left: count,
            is_flag: false,
            key: &[],
        };
        let value = visitor.visit_map(&mut pairs)?;
        if pairs.left > 0 {
            return Err(InvalidTerm::new(format_args!(
                "the term has {} more pairs than expected",
                pairs.left
            )));
        }

        if matches!(token, Token::List(_)) {
            self.expect_end_of_list()?;
        }
        Ok(value)
    }
}

/// Implements the listed methods of `serde::Deserializer` by calling the method after the arrow.
macro_rules! forward_methods {
    ($($name:ident)* => $target:ident) => { $(
        fn $name<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.$target(visitor)
        }
    )* };
}

impl<'de> serde::Deserializer<'de> for &mut Deserializer<'de> {
    type Error = InvalidTerm;

    forward_methods! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        => deserialize_integer
    }
    forward_methods!(deserialize_string => deserialize_str);
    forward_methods!(deserialize_byte_buf => deserialize_bytes);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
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
            token @ (Token::Integer(_) | Token::Big { .. }) => self.visit_integer(&token, visitor),
            token @ (Token::Map(_) | Token::Record { .. }) => self.visit_pairs(&token, visitor),
            Token::Tuple(items) => self.visit_items(Items::Terms(items), visitor),
            token @ (Token::Text(_) | Token::Nil | Token::List(_)) => {
                self.visit_list(token, None, visitor)
            }
            _ => self.mismatch("plain data (use `peer::erlang::Term` to accept any term)"),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Atom(atom) if atom == "true" => visitor.visit_bool(true),
            Token::Atom(atom) if atom == "false" => visitor.visit_bool(false),
            _ => self.mismatch("`true` or `false`"),
        }
    }

    /// Rejects a float outside the range of `f32`, which serde would turn into infinity.
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let token = self.next_token()?;
        if matches!(token, Token::Float(number) if (number as f32).is_infinite()) {
            return self.mismatch("a float in the range of `f32`");
        }

        self.unread_token();
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Float(number) => visitor.visit_f64(number),
            Token::Integer(number) => visitor.visit_i64(number),
            _ => self.mismatch("a float"),
        }
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Integer(code) => match char_from_code(code) {
                Some(char) => visitor.visit_char(char),
                None => self.mismatch("a character"),
            },
            _ => {
                self.unread_token();
                self.deserialize_str(visitor)
            }
        }
    }

    /// Rejects the atoms `true`, `false`, `undefined` and `nil`, because Erlang functions return
    /// them in place of a string.
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if let Token::Atom(atom) = self.next_token()?
            && (is_none(&atom) || atom == "true" || atom == "false")
        {
            return self.mismatch("a text");
        }

        self.unread_token();
        match self.reader.text()? {
            Some(Cow::Borrowed(text)) => visitor.visit_borrowed_str(text),
            Some(Cow::Owned(text)) => visitor.visit_string(text),
            None => self.mismatch("a text"),
        }
    }

    /// Reads a struct key. A key that is not text is converted to its printed form, so that serde
    /// treats it as an unknown field.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let start = self.reader.clone();
        if let Some(text) = self.reader.text()? {
            return visitor.visit_str(&text);
        }

        self.reader = start;
        let key = self.reader.skip()?;
        visitor.visit_str(&format_for_error(key))
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Binary(bytes) | Token::Text(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Nil => visitor.visit_borrowed_bytes(&[]),
            _ => self.mismatch("a binary"),
        }
    }

    /// Reads `Some` from a bare value, or from `{some, Value}`.
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Atom(atom) if is_none(&atom) => return visitor.visit_none(),
            Token::Tuple(2) => {
                let first_item = self.reader.atom();
                if !first_item.is_ok_and(|atom| atom == "some") {
                    self.unread_token();
                }
            }
            _ => self.unread_token(),
        }
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Atom(atom) if atom == "ok" || is_none(&atom) || self.is_bare_result => {
                visitor.visit_unit()
            }
            // `[]` (an empty argument list) and `{}` also count as `()`.
            Token::Nil | Token::Tuple(0) => visitor.visit_unit(),
            _ => self.mismatch("`ok`"),
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        match self.next_token()? {
            Token::Atom(atom) if to_snake_case(name).eq(atom.chars()) => visitor.visit_unit(),
            _ => self.mismatch(&format!("`{}`", to_snake_case(name).collect::<String>())),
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
            ATOM => match self.next_token()? {
                Token::Atom(atom) => visitor.visit_newtype_struct(atom.into_deserializer()),
                _ => self.mismatch("an atom"),
            },
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next_token()? {
            Token::Binary(bytes) if byte_vec::is_visitor::<V>() => byte_vec::visit::<V, _>(bytes),
            token => self.visit_list(token, None, visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        let token = self.next_token()?;
        self.visit_list(token, Some(length), visitor)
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
        let token = self.next_token()?;
        self.visit_pairs(&token, visitor)
    }

    /// Besides maps and lists of pairs, accepts an Erlang record: a tuple of the struct's name
    /// followed by its fields.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let token = self.next_token()?;
        if token == Token::Tuple(fields.len() + 1) {
            let first_item = self.reader.atom();
            if first_item.is_ok_and(|atom| atom_matches_name(&atom, name)) {
                return self.visit_items(Items::Terms(fields.len()), visitor);
            }
        }
        self.visit_pairs(&token, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let field_count = match self.next_token()? {
            Token::Tuple(items @ 1..) => items - 1,
            _ => {
                self.unread_token();
                0
            }
        };
        let start = self.before_token.clone();
        let Some(atom) = self.reader.text()? else {
            return self.mismatch("an atom or a tuple");
        };

        let is_result = name == "Result";
        let known_variant = if is_result && atom == "error" {
            Some("Err")
        } else {
            let mut variants = variants.iter().copied();
            variants.find(|variant| atom_matches_name(&atom, variant))
        };
        // Pass an unknown atom on unchanged, so that serde's error can name it.
        let variant_name = known_variant.map_or(atom, Cow::Borrowed);

        visitor.visit_enum(Variant {
            deserializer: self,
            start,
            field_count,
            name: variant_name,
            is_result,
        })
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.reader.skip()?;
        visitor.visit_unit()
    }
}

/// Hands the items of a sequence to a visitor.
struct ItemAccess<'a, 'de> {
    deserializer: &'a mut Deserializer<'de>,
    items: &'a mut Items<'de>,
}

impl<'de> SeqAccess<'de> for ItemAccess<'_, 'de> {
    type Error = InvalidTerm;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        match self.items {
            Items::Terms(0) | Items::Bytes([]) => Ok(None),
            Items::Terms(left) => {
                *left -= 1;
                seed.deserialize(&mut *self.deserializer).map(Some)
            }
            Items::Bytes([byte, rest @ ..]) => {
                // The byte has no tag of its own, so read it from an equal integer term.
                let term = Reader::new(&BYTE_TERMS[usize::from(*byte)]);
                *self.items = Items::Bytes(rest);
                seed.deserialize(&mut Deserializer::new(term)).map(Some)
            }
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.items.len())
    }
}

/// The remaining items of a sequence that is being deserialized.
enum Items<'a> {
    /// This many terms follow in the input.
    Terms(usize),
    /// The bytes of a string or a binary, each of which is an item.
    Bytes(&'a [u8]),
}

impl Items<'_> {
    fn len(&self) -> usize {
        match self {
            Self::Terms(left) => *left,
            Self::Bytes(bytes) => bytes.len(),
        }
    }
}

/// The kind of term from which key-value pairs are read.
enum PairSource<'de> {
    /// Keys and values alternate.
    Map,
    /// Each item is a tuple of a key and a value, or a bare atom.
    List,
    /// The encoding of a native record lists all field names before the first value.
    Record { field_names: Reader<'de> },
}

/// Hands key-value pairs to a visitor.
struct PairAccess<'a, 'de> {
    deserializer: &'a mut Deserializer<'de>,
    source: PairSource<'de>,
    /// The number of keys that have not been read yet.
    left: usize,
    /// Whether the current key is a bare atom without a value. For example, the atom `binary` in an
    /// option list is short for `{binary, true}`.
    is_flag: bool,
    /// Bytes that begin with the encoded current key, for error messages.
    key: &'de [u8],
}

impl<'de> MapAccess<'de> for &mut PairAccess<'_, 'de> {
    type Error = InvalidTerm;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;

        match &mut self.source {
            PairSource::Map => {}
            PairSource::List => match self.deserializer.next_token()? {
                Token::Tuple(2) => self.is_flag = false,
                Token::Atom(_) => {
                    self.deserializer.unread_token();
                    self.is_flag = true;
                }
                _ => return self.deserializer.mismatch("a pair"),
            },
            PairSource::Record { field_names } => {
                self.key = field_names.skip()?;
                let mut name = Deserializer::new(Reader::new(self.key));
                return seed.deserialize(&mut name).map(Some);
            }
        }

        self.key = self.deserializer.reader.rest();
        seed.deserialize(&mut *self.deserializer).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let value = if self.is_flag {
            seed.deserialize(&mut Deserializer::new(Reader::new(TRUE)))
        } else {
            seed.deserialize(&mut *self.deserializer)
        };
        value.map_err(|error| error.in_field(self.key))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// An enum variant, encoded as an atom or as a tuple that begins with an atom.
struct Variant<'a, 'de> {
    deserializer: &'a mut Deserializer<'de>,
    /// A reader positioned at the start of the variant's whole term.
    start: Reader<'de>,
    /// The number of tuple items after the variant's atom.
    field_count: usize,
    name: Cow<'de, str>,
    /// Whether the enum is `Result`.
    is_result: bool,
}

impl Variant<'_, '_> {
    /// Returns a type mismatch error for the variant's whole term.
    fn mismatch<T>(self, expected: &str) -> Result<T> {
        Deserializer::new(self.start).mismatch(expected)
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = InvalidTerm;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(mut self, seed: V) -> Result<(V::Value, Self)> {
        let name = std::mem::take(&mut self.name).into_deserializer();
        seed.deserialize(name).map(|variant| (variant, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = InvalidTerm;

    fn unit_variant(self) -> Result<()> {
        if self.field_count == 0 {
            Ok(())
        } else {
            self.mismatch("an atom")
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        match self.field_count {
            1 => seed.deserialize(self.deserializer),
            // A bare `ok` or `error` has no payload, so the atom itself is read as the payload.
            0 if self.is_result => {
                let mut atom = Deserializer::new(self.start);
                atom.is_bare_result = true;
                seed.deserialize(&mut atom)
            }
            _ => self.mismatch("a tuple of two items"),
        }
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        if self.field_count != length {
            return self.mismatch(&format!("an atom and {length} items"));
        }
        self.deserializer.visit_items(Items::Terms(length), visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        if self.field_count != 1 {
            return self.mismatch("an atom and a map");
        }
        let token = self.deserializer.next_token()?;
        self.deserializer.visit_pairs(&token, visitor)
    }
}
