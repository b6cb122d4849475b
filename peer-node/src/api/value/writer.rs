//! Writes a serde value as tokens.

use peer_base::os::byte_vec;
use peer_base::util::buffers;
use serde::{Serialize, Serializer, ser};

use super::error::{Result, ValueError};
use super::token::{MAX_DEPTH, tag, to_zigzag, too_deep_error};

/// The nesting levels that a sequence, a map or a struct adds.
const COMPOUND_LEVELS: usize = 1;
/// The nesting levels that a variant with fields adds: one for itself, and one for its fields.
const VARIANT_LEVELS: usize = 2;

pub(super) struct ValueWriter<'out> {
    out: &'out mut Vec<u8>,
    depth: usize,
}

impl<'out> ValueWriter<'out> {
    pub(super) fn new(out: &'out mut Vec<u8>) -> Self {
        Self { out, depth: 0 }
    }

    /// Writes a number in LEB128. Each byte holds seven bits, the lowest ones first, and its high
    /// bit says that another byte follows.
    fn write_number(&mut self, mut number: u128) {
        while number >= 0x80 {
            self.out.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.out.push(number as u8);
    }

    fn write_integer(&mut self, tag: u8, number: u128) -> Result<()> {
        self.out.push(tag);
        self.write_number(number);
        Ok(())
    }

    fn write_bytes(&mut self, tag: u8, bytes: &[u8]) -> Result<()> {
        self.out.push(tag);
        self.write_number(bytes.len() as u128);
        buffers::extend(self.out, bytes);
        Ok(())
    }

    fn write_name(&mut self, name: &str) {
        self.write_number(name.len() as u128);
        self.out.extend_from_slice(name.as_bytes());
    }

    fn write_variant(&mut self, tag: u8, index: u32, name: &str) {
        self.out.push(tag);
        self.write_number(index.into());
        self.write_name(name);
    }

    /// Adds `levels` to the nesting depth, and fails if that exceeds the limit.
    fn descend(&mut self, levels: usize) -> Result<()> {
        self.depth += levels;
        if self.depth > MAX_DEPTH {
            Err(too_deep_error())
        } else {
            Ok(())
        }
    }

    /// Writes the content of a `Some` or of a newtype variant, one nesting level deeper.
    fn write_nested<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.descend(1)?;
        value.serialize(&mut *self)?;
        self.depth -= 1;
        Ok(())
    }

    /// Begins a sequence, a map or a struct, which adds `levels` to the nesting depth.
    fn begin_compound(&mut self, tag: u8, levels: usize) -> Result<Compound<'_, 'out>> {
        self.descend(levels)?;

        let start = self.out.len();
        // The zeros reserve the space for the count.
        self.out.extend_from_slice(&[tag, 0, 0, 0, 0]);
        Ok(Compound {
            writer: self,
            start,
            levels,
            count: 0,
        })
    }
}

impl<'a, 'out> Serializer for &'a mut ValueWriter<'out> {
    type Ok = ();
    type Error = ValueError;
    type SerializeSeq = Compound<'a, 'out>;
    type SerializeTuple = Compound<'a, 'out>;
    type SerializeTupleStruct = Compound<'a, 'out>;
    type SerializeTupleVariant = Compound<'a, 'out>;
    type SerializeMap = Compound<'a, 'out>;
    type SerializeStruct = Compound<'a, 'out>;
    type SerializeStructVariant = Compound<'a, 'out>;

    fn serialize_bool(self, value: bool) -> Result<()> {
        self.out.push(if value { tag::TRUE } else { tag::FALSE });
        Ok(())
    }

    fn serialize_u8(self, value: u8) -> Result<()> {
        self.write_integer(tag::U8, value.into())
    }

    fn serialize_i8(self, value: i8) -> Result<()> {
        self.write_integer(tag::I8, to_zigzag(value.into()))
    }

    fn serialize_u16(self, value: u16) -> Result<()> {
        self.write_integer(tag::U16, value.into())
    }

    fn serialize_i16(self, value: i16) -> Result<()> {
        self.write_integer(tag::I16, to_zigzag(value.into()))
    }

    fn serialize_u32(self, value: u32) -> Result<()> {
        self.write_integer(tag::U32, value.into())
    }

    fn serialize_i32(self, value: i32) -> Result<()> {
        self.write_integer(tag::I32, to_zigzag(value.into()))
    }

    fn serialize_u64(self, value: u64) -> Result<()> {
        self.write_integer(tag::U64, value.into())
    }

    fn serialize_i64(self, value: i64) -> Result<()> {
        self.write_integer(tag::I64, to_zigzag(value.into()))
    }

    fn serialize_u128(self, value: u128) -> Result<()> {
        self.write_integer(tag::U128, value)
    }

    fn serialize_i128(self, value: i128) -> Result<()> {
        self.write_integer(tag::I128, to_zigzag(value))
    }

    fn serialize_f32(self, value: f32) -> Result<()> {
        self.out.push(tag::F32);
        self.out.extend_from_slice(&value.to_le_bytes());
        Ok(())
    }

    fn serialize_f64(self, value: f64) -> Result<()> {
        self.out.push(tag::F64);
        self.out.extend_from_slice(&value.to_le_bytes());
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result<()> {
        self.write_integer(tag::CHAR, value.into())
    }

    fn serialize_str(self, text: &str) -> Result<()> {
        self.write_bytes(tag::STR, text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        self.write_bytes(tag::BYTES, bytes)
    }

    fn serialize_none(self) -> Result<()> {
        self.out.push(tag::NONE);
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        self.out.push(tag::SOME);
        self.write_nested(value)
    }

    fn serialize_unit(self) -> Result<()> {
        self.out.push(tag::UNIT);
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &str, index: u32, name: &str) -> Result<()> {
        self.write_variant(tag::UNIT_VARIANT, index, name);
        Ok(())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        index: u32,
        name: &str,
        value: &T,
    ) -> Result<()> {
        self.write_variant(tag::VARIANT, index, name);
        self.write_nested(value)
    }

    fn serialize_tuple_variant(
        self,
        _: &str,
        index: u32,
        name: &str,
        _: usize,
    ) -> Result<Compound<'a, 'out>> {
        self.write_variant(tag::VARIANT, index, name);
        self.begin_compound(tag::SEQ, VARIANT_LEVELS)
    }

    fn serialize_struct_variant(
        self,
        _: &str,
        index: u32,
        name: &str,
        _: usize,
    ) -> Result<Compound<'a, 'out>> {
        self.write_variant(tag::VARIANT, index, name);
        self.begin_compound(tag::STRUCT, VARIANT_LEVELS)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Compound<'a, 'out>> {
        self.begin_compound(tag::SEQ, COMPOUND_LEVELS)
    }

    fn serialize_tuple(self, _: usize) -> Result<Compound<'a, 'out>> {
        self.begin_compound(tag::SEQ, COMPOUND_LEVELS)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Compound<'a, 'out>> {
        self.begin_compound(tag::SEQ, COMPOUND_LEVELS)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Compound<'a, 'out>> {
        self.begin_compound(tag::MAP, COMPOUND_LEVELS)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Compound<'a, 'out>> {
        self.begin_compound(tag::STRUCT, COMPOUND_LEVELS)
    }

    /// Writes a `Vec<u8>` or a `[u8]` in one copy. serde's default would write a token for each
    /// byte.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<()> {
        if let Some(bytes) = byte_vec::as_bytes(&items) {
            return self.write_bytes(tag::BYTE_LIST, bytes);
        }

        let mut sequence = self.begin_compound(tag::SEQ, COMPOUND_LEVELS)?;
        for item in items {
            sequence.write_item(&item)?;
        }
        sequence.finish()
    }
}

/// A sequence, a map or a struct that is being written. Its count is filled in at the end, because
/// a type need not know it before.
pub(super) struct Compound<'a, 'out> {
    writer: &'a mut ValueWriter<'out>,
    /// The position of the tag, which the count follows.
    start: usize,
    levels: usize,
    count: usize,
}

impl Compound<'_, '_> {
    fn write_item<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.count += 1;
        value.serialize(&mut *self.writer)
    }

    /// Fills in the count, and gives back the nesting levels that `begin_compound` has added.
    fn finish(self) -> Result<()> {
        let Ok(count) = u32::try_from(self.count) else {
            return Err(ValueError::new(format_args!(
                "a collection has more than {} items",
                u32::MAX
            )));
        };

        let count_start = self.start + 1;
        let count_end = count_start + size_of::<u32>();
        self.writer.out[count_start..count_end].copy_from_slice(&count.to_le_bytes());
        self.writer.depth -= self.levels;
        Ok(())
    }
}

macro_rules! write_items {
    ($trait:ident, $method:ident) => {
        impl ser::$trait for Compound<'_, '_> {
            type Ok = ();
            type Error = ValueError;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
                self.write_item(value)
            }

            fn end(self) -> Result<()> {
                self.finish()
            }
        }
    };
}

write_items!(SerializeSeq, serialize_element);
write_items!(SerializeTuple, serialize_element);
write_items!(SerializeTupleStruct, serialize_field);
write_items!(SerializeTupleVariant, serialize_field);

macro_rules! write_fields {
    ($trait:ident) => {
        impl ser::$trait for Compound<'_, '_> {
            type Ok = ();
            type Error = ValueError;

            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &str,
                value: &T,
            ) -> Result<()> {
                self.writer.write_name(name);
                self.write_item(value)
            }

            /// Writes a placeholder, so that a reader can still match later fields by position.
            fn skip_field(&mut self, name: &str) -> Result<()> {
                self.writer.out[self.start] = tag::STRUCT_WITH_SKIPS;
                self.writer.write_name(name);
                self.writer.out.push(tag::SKIPPED);
                self.count += 1;
                Ok(())
            }

            fn end(self) -> Result<()> {
                self.finish()
            }
        }
    };
}

write_fields!(SerializeStruct);
write_fields!(SerializeStructVariant);

impl ser::SerializeMap for Compound<'_, '_> {
    type Ok = ();
    type Error = ValueError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.write_item(key)
    }

    /// Leaves the count unchanged, because `serialize_key` has already counted the entry.
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(&mut *self.writer)
    }

    fn end(self) -> Result<()> {
        self.finish()
    }
}
