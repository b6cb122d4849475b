//! Writes serde values as terms.

use peer_base::os::byte_vec;
use serde::ser::{self, Error, Serialize};

use super::display::shown;
use super::error::InvalidTerm;
use super::mapping::{ATOM, CHARLIST, NONE_AS_NIL, TERM, needs_some, snake};
use super::reader::{DEPTH, LONGEST_ATOM, Reader};
use super::{tag, writer};

type Result<T = (), E = InvalidTerm> = std::result::Result<T, E>;

/// How the next string or byte slice is encoded.
#[derive(Clone, Copy, Debug, Default)]
enum Style {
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
enum Last {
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
    style: Style,
    last: Last,
    /// Whether the next value is a Rust array. Serde presents an array as a tuple, but it must
    /// become an Erlang list.
    is_array: bool,
    /// The atom for `None`.
    none: &'static str,
    /// Whether the output may contain a map with duplicate keys. Structs never set this, because
    /// their keys are fixed.
    may_repeat_keys: bool,
}

impl<'a> Serializer<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Self {
            out,
            style: Style::Binary,
            last: Last::Other,
            is_array: false,
            none: "undefined",
            may_repeat_keys: false,
        }
    }

    /// Writes a value. Arrays are recognised by their type name, because serde does not distinguish
    /// them from tuples.
    pub(crate) fn add<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.is_array = std::any::type_name::<T>()
            .trim_start_matches('&')
            .starts_with('[');
        value.serialize(self)
    }

    /// Writes a value, and rejects maps with duplicate keys. Another node would exit or disconnect
    /// if it received such a map.
    pub(crate) fn add_checked<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        let start = self.out.len();
        self.add(value)?;
        if self.may_repeat_keys
            && let Some(key) = Reader::new(&self.out[start..]).repeated_key()?
        {
            return Err(Error::custom(format_args!(
                "a map has the key {} twice",
                shown(key)
            )));
        }
        Ok(())
    }

    /// Writes a value that is nested in another value.
    fn inner<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.add(value)?;
        self.last = Last::Other;
        Ok(())
    }

    fn atom(&mut self, name: impl Iterator<Item = char>) {
        writer::atom(self.out, &name.collect::<String>());
    }

    /// Writes the atom for an enum variant. `Result` uses Erlang's conventional `ok` and `error`.
    fn variant(&mut self, of: &str, variant: &str) {
        match (of, variant) {
            ("Result", "Err") => writer::atom(self.out, "error"),
            _ => self.atom(snake(variant)),
        }
    }

    fn tuple(&mut self, items: usize) -> TupleItems<'_, 'a> {
        self.style = Style::Binary;
        writer::tuple(self.out, items);
        TupleItems(self)
    }

    /// Begins a list or a map.
    fn parts(&mut self, tag: u8) -> Parts<'_, 'a> {
        self.style = Style::Binary;
        let start = self.out.len();
        self.out.extend([tag, 0, 0, 0, 0]);
        Parts {
            of: self,
            start,
            count: 0,
            has_only_bytes: true,
            is_tuple: false,
            keys: Style::Binary,
            key: start,
        }
    }
}

macro_rules! integers {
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
    type SerializeSeq = Parts<'s, 'a>;
    type SerializeTuple = Parts<'s, 'a>;
    type SerializeTupleStruct = TupleItems<'s, 'a>;
    type SerializeTupleVariant = TupleItems<'s, 'a>;
    type SerializeMap = Parts<'s, 'a>;
    type SerializeStruct = Parts<'s, 'a>;
    type SerializeStructVariant = Parts<'s, 'a>;

    integers!(serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64, serialize_i128 i128);
    integers!(serialize_u16 u16, serialize_u32 u32, serialize_u64 u64);

    fn serialize_u8(self, number: u8) -> Result {
        self.out.extend([tag::SMALL_INTEGER, number]);
        self.last = Last::Byte;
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
        let is_short = || text.chars().nth(LONGEST_ATOM).is_none();
        match std::mem::take(&mut self.style) {
            Style::Charlist => writer::text(self.out, text),
            Style::Atom | Style::Key if is_short() => writer::atom(self.out, text),
            Style::Atom => return Err(Error::custom("an atom has at most 255 characters")),
            _ => writer::binary(self.out, text.as_bytes()),
        }
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        match std::mem::take(&mut self.style) {
            // Validate the bytes, because a `Term` can hold an invalid value, such as a float that
            // is not finite.
            Style::Term => self
                .out
                .extend_from_slice(Reader::whole(bytes, DEPTH)?.rest()),
            _ => writer::binary(self.out, bytes),
        }
        Ok(())
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result {
        // Write a byte sequence as a binary, unless it is empty: every empty sequence becomes a
        // list.
        if let Some(bytes) = byte_vec::as_bytes(&items).filter(|bytes| !bytes.is_empty()) {
            (self.style, self.last) = (Style::Binary, Last::Other);
            return self.serialize_bytes(bytes);
        }
        let mut parts = self.serialize_seq(None)?;
        items
            .into_iter()
            .try_for_each(|item| ser::SerializeSeq::serialize_element(&mut parts, &item))?;
        ser::SerializeSeq::end(parts)
    }

    fn serialize_none(self) -> Result {
        writer::atom(self.out, self.none);
        Ok(())
    }

    /// Writes the bare value, or `{some, Value}` if the bare value could be mistaken for `None`.
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let start = self.out.len();
        self.inner(value)?;
        if needs_some(&self.out[start..]) {
            let some = [
                &[tag::SMALL_TUPLE, 2, tag::SMALL_ATOM_UTF8, 4],
                &b"some"[..],
            ]
            .concat();
            self.out.splice(start..start, some);
        }
        Ok(())
    }

    fn serialize_unit(self) -> Result {
        writer::atom(self.out, "ok");
        self.last = Last::Unit;
        Ok(())
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result {
        self.atom(snake(name));
        Ok(())
    }

    fn serialize_unit_variant(self, of: &'static str, _: u32, variant: &'static str) -> Result {
        self.variant(of, variant);
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result {
        match name {
            ATOM => self.style = Style::Atom,
            CHARLIST => self.style = Style::Charlist,
            TERM => (self.style, self.may_repeat_keys) = (Style::Term, true),
            NONE_AS_NIL => {
                let outer = std::mem::replace(&mut self.none, "nil");
                let written = self.add(value);
                self.none = outer;
                return written;
            }
            _ => {}
        }
        self.inner(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        of: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result {
        let start = self.out.len();
        writer::tuple(self.out, 2);
        self.variant(of, variant);
        self.add(value)?;
        if std::mem::take(&mut self.last) == Last::Unit && of == "Result" {
            self.out.truncate(start);
            self.variant(of, variant);
        }
        Ok(())
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'s, 'a>> {
        Ok(self.parts(tag::LIST))
    }

    fn serialize_tuple(self, items: usize) -> Result<Parts<'s, 'a>> {
        if std::mem::take(&mut self.is_array) {
            return Ok(self.parts(tag::LIST));
        }
        self.style = Style::Binary;
        let start = self.out.len();
        writer::tuple(self.out, items);
        Ok(Parts {
            of: self,
            start,
            count: 0,
            has_only_bytes: false,
            is_tuple: true,
            keys: Style::Binary,
            key: start,
        })
    }

    fn serialize_tuple_struct(self, _: &'static str, items: usize) -> Result<TupleItems<'s, 'a>> {
        Ok(self.tuple(items))
    }

    fn serialize_tuple_variant(
        self,
        of: &'static str,
        _: u32,
        variant: &'static str,
        items: usize,
    ) -> Result<TupleItems<'s, 'a>> {
        let tuple = self.tuple(items + 1);
        tuple.0.variant(of, variant);
        Ok(tuple)
    }

    /// Writes the string keys of a map of unknown length as atoms, like the keys of a struct. The
    /// reason is that serde presents a struct with a `flatten` field as such a map.
    fn serialize_map(self, length: Option<usize>) -> Result<Parts<'s, 'a>> {
        self.may_repeat_keys = true;
        let keys = if length.is_none() {
            Style::Key
        } else {
            Style::Binary
        };
        Ok(Parts {
            keys,
            ..self.parts(tag::MAP)
        })
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Parts<'s, 'a>> {
        Ok(self.parts(tag::MAP))
    }

    fn serialize_struct_variant(
        self,
        of: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'s, 'a>> {
        writer::tuple(self.out, 2);
        self.variant(of, variant);
        Ok(self.parts(tag::MAP))
    }
}

/// Serializes the elements of a list or a map. The element count is filled in at the end.
#[derive(Debug)]
pub(crate) struct Parts<'s, 'a> {
    of: &'s mut Serializer<'a>,
    start: usize,
    count: usize,
    has_only_bytes: bool,
    /// Whether this is a tuple, whose length has already been written.
    is_tuple: bool,
    /// How keys that are strings are written.
    keys: Style,
    /// The offset in the output at which the most recent key begins.
    key: usize,
}

impl Parts<'_, '_> {
    /// Writes the value that belongs to the most recently written key.
    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        let behind = self.of.out.len();
        self.count += 1;
        self.of
            .inner(value)
            .map_err(|error| error.within(&self.of.out[self.key..behind]))
    }

    fn finish(self) -> Result {
        self.of.out[self.start + 1..self.start + 5].copy_from_slice(&writer::length_of(self.count));
        Ok(())
    }
}

impl ser::SerializeSeq for Parts<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.of.add(value)?;
        self.has_only_bytes &= std::mem::take(&mut self.of.last) == Last::Byte;
        self.count += 1;
        Ok(())
    }

    fn end(self) -> Result {
        let (start, out) = (self.start, &mut *self.of.out);
        if self.count == 0 {
            out.truncate(start);
            writer::nil(out);
            return Ok(());
        }
        if self.has_only_bytes {
            out[start] = tag::BINARY;
            // Each byte was written as a tagged small integer. Remove the tags to form the binary.
            let first = start + 5;
            for item in 0..self.count {
                out[first + item] = out[first + 2 * item + 1];
            }
            out.truncate(first + self.count);
        } else {
            writer::nil(out);
        }
        self.finish()
    }
}

impl ser::SerializeTuple for Parts<'_, '_> {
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

impl ser::SerializeMap for Parts<'_, '_> {
    type Ok = ();
    type Error = InvalidTerm;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        self.key = self.of.out.len();
        self.of.style = self.keys;
        self.of.inner(key)?;
        self.of.style = Style::Binary;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.value(value)
    }

    fn end(self) -> Result {
        self.finish()
    }
}

/// Serializes the items of a tuple whose length has already been written.
#[derive(Debug)]
pub(crate) struct TupleItems<'s, 'a>(&'s mut Serializer<'a>);

macro_rules! items {
    ($($trait:ident $function:ident),*) => { $(
        impl ser::$trait for TupleItems<'_, '_> {
            type Ok = ();
            type Error = InvalidTerm;
            fn $function<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
                self.0.inner(value)
            }
            fn end(self) -> Result {
                Ok(())
            }
        }
    )* };
}
items!(SerializeTupleStruct serialize_field, SerializeTupleVariant serialize_field);

macro_rules! fields {
    ($($trait:ident),*) => { $(
        impl ser::$trait for Parts<'_, '_> {
            type Ok = ();
            type Error = InvalidTerm;
            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result {
                self.key = self.of.out.len();
                writer::atom(self.of.out, name);
                self.value(value)
            }
            fn end(self) -> Result {
                self.finish()
            }
        }
    )* };
}
fields!(SerializeStruct, SerializeStructVariant);
