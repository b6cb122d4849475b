//! Writes serde values as terms.
//!
//! The serializer writes in one pass. Some encodings depend on what a value turns out to contain,
//! so it corrects its output afterwards in these cases:
//!
//! ```text
//! value             written first       corrected to
//! a list or a map   a length of zero    the real length
//! [1_u8, 2]         [1,2]               <<1,2>>
//! Some(None)        undefined           {some,undefined}
//! Ok(())            {ok,ok}             ok
//! ```

use peer_base::os::byte_vec;
use serde::ser::{self, Error, Serialize};

use super::display::format_for_error;
use super::error::InvalidTerm;
use super::mapping::{ATOM, CHARLIST, NONE_AS_NIL, TERM, needs_some_wrapper, to_snake_case};
use super::reader::{MAX_ATOM_LENGTH, MAX_TERM_DEPTH, Reader};
use super::{tag, writer};

type Result<T = (), E = InvalidTerm> = std::result::Result<T, E>;

/// How the next string or byte slice is encoded.
#[derive(Clone, Copy, Debug, Default)]
enum TextStyle {
    #[default]
    Binary,
    Atom,
    /// A map key: an atom if the string is short enough, and a binary otherwise.
    Key,
    Charlist,
    /// The bytes are already an encoded term, and are copied unchanged.
    Term,
}

/// The kind of the most recently written value, which can affect how the enclosing value is
/// encoded.
#[derive(Debug, Default, PartialEq, Eq)]
enum WrittenKind {
    /// A `u8`. A sequence that contains only `u8` values becomes a binary.
    Byte,
    /// The unit value. `Ok(())` becomes the bare atom `ok`, as Erlang functions return it.
    Unit,
    #[default]
    Other,
}

/// Appends one term to a buffer.
#[derive(Debug)]
pub(crate) struct Serializer<'a> {
    out: &'a mut Vec<u8>,
    text_style: TextStyle,
    last_written: WrittenKind,
    /// Whether the next value is a Rust array. Serde presents an array as a tuple, but it must
    /// become an Erlang list.
    is_next_array: bool,
    none_atom: &'static str,
    /// Whether the output may contain a map with duplicate keys. Structs never set this, because
    /// their keys are fixed.
    may_have_duplicate_keys: bool,
}

impl<'a> Serializer<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Self {
            out,
            text_style: TextStyle::Binary,
            last_written: WrittenKind::Other,
            is_next_array: false,
            none_atom: "undefined",
            may_have_duplicate_keys: false,
        }
    }

    /// Writes a value. Arrays are recognised by their type name, because serde does not distinguish
    /// them from tuples.
    pub(crate) fn write<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.is_next_array = std::any::type_name::<T>()
            .trim_start_matches('&')
            .starts_with('[');
        value.serialize(self)
    }

    /// Writes a value, and rejects maps with duplicate keys. Another node would exit or disconnect
    /// if it received such a map.
    pub(crate) fn write_with_unique_keys<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        let start = self.out.len();
        self.write(value)?;

        if self.may_have_duplicate_keys
            && let Some(key) = Reader::new(&self.out[start..]).find_duplicate_key()?
        {
            return Err(Error::custom(format_args!(
                "a map has the key {} twice",
                format_for_error(key)
            )));
        }
        Ok(())
    }

    /// Writes a value that is nested in another value. The outer value then counts as neither a
    /// byte nor the unit value.
    fn write_nested<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.write(value)?;
        self.last_written = WrittenKind::Other;
        Ok(())
    }

    /// Writes the atom for the name of a unit struct or a variant.
    fn write_name(&mut self, name: &str) {
        writer::atom(self.out, &to_snake_case(name).collect::<String>());
    }

    /// Writes the atom for an enum variant. `Result` uses Erlang's conventional `ok` and `error`.
    fn write_variant(&mut self, enum_name: &str, variant: &str) {
        match (enum_name, variant) {
            ("Result", "Err") => writer::atom(self.out, "error"),
            _ => self.write_name(variant),
        }
    }

    fn begin_tuple(&mut self, items: usize) -> TupleItems<'_, 'a> {
        self.text_style = TextStyle::Binary;
        writer::tuple(self.out, items);
        TupleItems { serializer: self }
    }

    /// Begins a list or a map. Its length is filled in when it ends.
    fn begin_container(&mut self, tag: u8) -> Container<'_, 'a> {
        self.text_style = TextStyle::Binary;
        let start = self.out.len();
        self.out.extend([tag, 0, 0, 0, 0]);
        Container::new(self, start)
    }
}

/// Implements the methods for integer types that fit in an `i128` and need no special treatment.
macro_rules! serialize_integers {
    ($($name:ident $type:ty),*) => { $(
        fn $name(self, number: $type) -> Result {
            writer::integer(self.out, number.into());
            Ok(())
        }
    )* };
}

impl<'s, 'a> ser::Serializer for &'s mut Serializer<'a> {
    type Ok = ();
    type Error = InvalidTerm;
    type SerializeSeq = Container<'s, 'a>;
    type SerializeTuple = Container<'s, 'a>;
    type SerializeTupleStruct = TupleItems<'s, 'a>;
    type SerializeTupleVariant = TupleItems<'s, 'a>;
    type SerializeMap = Container<'s, 'a>;
    type SerializeStruct = Container<'s, 'a>;
    type SerializeStructVariant = Container<'s, 'a>;

    serialize_integers! {
        serialize_i8 i8,
        serialize_i16 i16,
        serialize_i32 i32,
        serialize_i64 i64,
        serialize_i128 i128,
        serialize_u16 u16,
        serialize_u32 u32,
        serialize_u64 u64
    }

    fn serialize_u8(self, number: u8) -> Result {
        self.out.extend([tag::SMALL_INTEGER, number]);
        self.last_written = WrittenKind::Byte;
        Ok(())
    }

    fn serialize_u128(self, number: u128) -> Result {
        match i128::try_from(number) {
            Ok(number) => writer::integer(self.out, number),
            Err(_) => writer::big(self.out, false, &number.to_le_bytes()),
        }
        Ok(())
    }

    fn serialize_bool(self, value: bool) -> Result {
        writer::atom(self.out, if value { "true" } else { "false" });
        Ok(())
    }

    fn serialize_f32(self, number: f32) -> Result {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Result {
        if !number.is_finite() {
            return Err(Error::custom(format_args!(
                "{number} is not a valid Erlang float"
            )));
        }
        writer::float(self.out, number);
        Ok(())
    }

    fn serialize_char(self, char: char) -> Result {
        self.serialize_u32(char.into())
    }

    fn serialize_str(self, text: &str) -> Result {
        let fits_in_atom = || text.chars().nth(MAX_ATOM_LENGTH).is_none();
        match std::mem::take(&mut self.text_style) {
            TextStyle::Charlist => writer::text(self.out, text),
            TextStyle::Atom | TextStyle::Key if fits_in_atom() => writer::atom(self.out, text),
            TextStyle::Atom => return Err(Error::custom("an atom has at most 255 characters")),
            _ => writer::binary(self.out, text.as_bytes()),
        }
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        match std::mem::take(&mut self.text_style) {
            // Validate the bytes, because a `Term` can hold an invalid value, such as a float that
            // is not finite.
            TextStyle::Term => {
                Reader::validated(bytes, MAX_TERM_DEPTH)?;
                self.out.extend_from_slice(bytes);
            }
            _ => writer::binary(self.out, bytes),
        }
        Ok(())
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result {
        // Write a byte sequence as a binary, unless it is empty: every empty sequence becomes a
        // list.
        if let Some(bytes) = byte_vec::as_bytes(&items)
            && !bytes.is_empty()
        {
            self.text_style = TextStyle::Binary;
            self.last_written = WrittenKind::Other;
            return self.serialize_bytes(bytes);
        }

        let mut list = self.serialize_seq(None)?;
        for item in items {
            ser::SerializeSeq::serialize_element(&mut list, &item)?;
        }
        ser::SerializeSeq::end(list)
    }

    fn serialize_none(self) -> Result {
        writer::atom(self.out, self.none_atom);
        Ok(())
    }

    /// Writes the bare value, or `{some, Value}` if the bare value could be mistaken for `None`.
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let start = self.out.len();
        self.write_nested(value)?;
        if needs_some_wrapper(&self.out[start..]) {
            self.out
                .splice(start..start, writer::SOME_PREFIX.iter().copied());
        }
        Ok(())
    }

    fn serialize_unit(self) -> Result {
        writer::atom(self.out, "ok");
        self.last_written = WrittenKind::Unit;
        Ok(())
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result {
        self.write_name(name);
        Ok(())
    }

    fn serialize_unit_variant(
        self,
        enum_name: &'static str,
        _: u32,
        variant: &'static str,
    ) -> Result {
        self.write_variant(enum_name, variant);
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result {
        // The crate's own newtypes select how their content is encoded (see `mapping`). Any other
        // newtype is encoded as its content.
        match name {
            ATOM => self.text_style = TextStyle::Atom,
            CHARLIST => self.text_style = TextStyle::Charlist,
            TERM => {
                self.text_style = TextStyle::Term;
                self.may_have_duplicate_keys = true;
            }
            NONE_AS_NIL => {
                // This applies to each `None` inside the value, but to none after it.
                let outer_none_atom = std::mem::replace(&mut self.none_atom, "nil");
                let written = self.write(value);
                self.none_atom = outer_none_atom;
                return written;
            }
            _ => {}
        }
        self.write_nested(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        enum_name: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result {
        let start = self.out.len();
        writer::tuple(self.out, 2);
        self.write_variant(enum_name, variant);
        self.write(value)?;

        // `Ok(())` and `Err(())` become bare atoms.
        let payload = std::mem::take(&mut self.last_written);
        if payload == WrittenKind::Unit && enum_name == "Result" {
            self.out.truncate(start);
            self.write_variant(enum_name, variant);
        }
        Ok(())
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Container<'s, 'a>> {
        Ok(self.begin_container(tag::LIST))
    }

    fn serialize_tuple(self, items: usize) -> Result<Container<'s, 'a>> {
        let is_array = std::mem::take(&mut self.is_next_array);
        if is_array {
            return Ok(self.begin_container(tag::LIST));
        }

        self.text_style = TextStyle::Binary;
        let start = self.out.len();
        writer::tuple(self.out, items);
        Ok(Container {
            is_tuple: true,
            ..Container::new(self, start)
        })
    }

    fn serialize_tuple_struct(self, _: &'static str, items: usize) -> Result<TupleItems<'s, 'a>> {
        Ok(self.begin_tuple(items))
    }

    fn serialize_tuple_variant(
        self,
        enum_name: &'static str,
        _: u32,
        variant: &'static str,
        items: usize,
    ) -> Result<TupleItems<'s, 'a>> {
        let tuple = self.begin_tuple(items + 1);
        tuple.serializer.write_variant(enum_name, variant);
        Ok(tuple)
    }

    /// Writes the string keys of a map of unknown length as atoms, like the keys of a struct. The
    /// reason is that serde presents a struct with a `flatten` field as such a map.
    fn serialize_map(self, length: Option<usize>) -> Result<Container<'s, 'a>> {
        self.may_have_duplicate_keys = true;
        let key_style = if length.is_none() {
            TextStyle::Key
        } else {
            TextStyle::Binary
        };
        Ok(Container {
            key_style,
            ..self.begin_container(tag::MAP)
        })
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Container<'s, 'a>> {
        Ok(self.begin_container(tag::MAP))
    }

    fn serialize_struct_variant(
        self,
        enum_name: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Container<'s, 'a>> {
        writer::tuple(self.out, 2);
        self.write_variant(enum_name, variant);
        Ok(self.begin_container(tag::MAP))
    }
}

/// Serializes the elements of a list or a map, whose count is filled in at the end. It also
/// serializes plain tuples, because serde uses one type for them and for arrays.
#[derive(Debug)]
pub(crate) struct Container<'s, 'a> {
    serializer: &'s mut Serializer<'a>,
    /// The offset in the output at which the container's tag is.
    start: usize,
    /// The number of items or pairs so far.
    count: usize,
    /// Whether all items so far are `u8` values.
    has_only_bytes: bool,
    /// Whether this is a tuple, whose length has already been written.
    is_tuple: bool,
    /// How keys that are strings are written.
    key_style: TextStyle,
    /// The offset in the output at which the most recent key begins.
    key_start: usize,
}

impl<'s, 'a> Container<'s, 'a> {
    fn new(serializer: &'s mut Serializer<'a>, start: usize) -> Self {
        Self {
            serializer,
            start,
            count: 0,
            has_only_bytes: true,
            is_tuple: false,
            key_style: TextStyle::Binary,
            key_start: start,
        }
    }

    fn write_field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result {
        self.key_start = self.serializer.out.len();
        writer::atom(self.serializer.out, name);
        self.write_value(value)
    }

    /// Writes the value that belongs to the most recently written key.
    fn write_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        let key = self.key_start..self.serializer.out.len();
        self.count += 1;
        self.serializer
            .write_nested(value)
            .map_err(|error| error.in_field(&self.serializer.out[key]))
    }

    /// Turns a list of bytes into a binary, in place.
    fn convert_to_binary(&mut self) {
        let out = &mut *self.serializer.out;
        out[self.start] = tag::BINARY;

        // Each item was written as two bytes: the tag of a small integer, and its value.
        let first = self.start + writer::HEADER_SIZE;
        for index in 0..self.count {
            out[first + index] = out[first + 2 * index + 1];
        }
        out.truncate(first + self.count);
    }

    /// Writes the count into the header, after the tag.
    fn fill_in_length(self) {
        let length_field = self.start + 1..self.start + writer::HEADER_SIZE;
        self.serializer.out[length_field].copy_from_slice(&writer::encode_length(self.count));
    }
}

impl ser::SerializeSeq for Container<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.serializer.write(value)?;
        let item = std::mem::take(&mut self.serializer.last_written);
        self.has_only_bytes &= item == WrittenKind::Byte;
        self.count += 1;
        Ok(())
    }

    fn end(mut self) -> Result {
        if self.count == 0 {
            // The empty list has a tag of its own, and no header.
            self.serializer.out.truncate(self.start);
            writer::nil(self.serializer.out);
            return Ok(());
        }

        if self.has_only_bytes {
            self.convert_to_binary();
        } else {
            writer::nil(self.serializer.out);
        }
        self.fill_in_length();
        Ok(())
    }
}

impl ser::SerializeTuple for Container<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        ser::SerializeSeq::serialize_element(self, value)
    }

    fn end(self) -> Result {
        if self.is_tuple {
            Ok(())
        } else {
            ser::SerializeSeq::end(self)
        }
    }
}

impl ser::SerializeMap for Container<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        self.key_start = self.serializer.out.len();
        self.serializer.text_style = self.key_style;
        self.serializer.write_nested(key)?;
        self.serializer.text_style = TextStyle::Binary;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.write_value(value)
    }

    fn end(self) -> Result {
        self.fill_in_length();
        Ok(())
    }
}

impl ser::SerializeStruct for Container<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result {
        self.write_field(name, value)
    }

    fn end(self) -> Result {
        self.fill_in_length();
        Ok(())
    }
}

impl ser::SerializeStructVariant for Container<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result {
        self.write_field(name, value)
    }

    fn end(self) -> Result {
        self.fill_in_length();
        Ok(())
    }
}

/// Serializes the items of a tuple whose length has already been written.
#[derive(Debug)]
pub(crate) struct TupleItems<'s, 'a> {
    serializer: &'s mut Serializer<'a>,
}

impl ser::SerializeTupleStruct for TupleItems<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.serializer.write_nested(value)
    }

    fn end(self) -> Result {
        Ok(())
    }
}

impl ser::SerializeTupleVariant for TupleItems<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.serializer.write_nested(value)
    }

    fn end(self) -> Result {
        Ok(())
    }
}
