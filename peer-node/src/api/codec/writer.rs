//! A wrapper around postcard's serializer that writes each `Vec<u8>` with a single copy, however deeply it is nested.
//! The output is identical to postcard's.

use peer_base::os::byte_vec;
use peer_base::util::buffers;
use postcard::ser_flavors::Flavor;
use postcard::{Error, Result};
use serde::{Serialize, Serializer, ser};

pub(super) struct PostcardWriter<'a>(postcard::Serializer<Appending<'a>>);

impl<'a> PostcardWriter<'a> {
    pub(super) fn new(out: &'a mut Vec<u8>) -> Self {
        Self(postcard::Serializer { output: Appending(out) })
    }
}

/// Defines the methods that delegate the whole value to postcard.
macro_rules! scalars {
    ($($method:ident($($name:ident: $type:ty),*))*) => { $(
        #[inline(always)]
        fn $method(self, $($name: $type),*) -> Result<()> {
            self.0.$method($($name),*)
        }
    )* };
}

/// Defines the methods for compound values. Postcard writes the length or the variant, and this serializer writes the
/// elements.
macro_rules! compounds {
    ($($parts:ident $method:ident($($name:ident: $type:ty),*))*) => { $(
        type $parts = Self;
        fn $method(self, $($name: $type),*) -> Result<Self> {
            self.0.$method($($name),*)?;
            Ok(self)
        }
    )* };
}

type Name = &'static str;

impl Serializer for &mut PostcardWriter<'_> {
    type Ok = ();
    type Error = Error;

    scalars! {
        serialize_i8(v: i8) serialize_i16(v: i16) serialize_i32(v: i32) serialize_i64(v: i64) serialize_i128(v: i128)
        serialize_u8(v: u8) serialize_u16(v: u16) serialize_u32(v: u32) serialize_u64(v: u64) serialize_u128(v: u128)
        serialize_bool(v: bool) serialize_f32(v: f32) serialize_f64(v: f64) serialize_char(v: char)
        serialize_none() serialize_unit() serialize_unit_struct(name: Name)
        serialize_unit_variant(name: Name, index: u32, variant: Name)
    }

    compounds! {
        SerializeSeq serialize_seq(length: Option<usize>)
        SerializeMap serialize_map(length: Option<usize>)
        SerializeTuple serialize_tuple(length: usize)
        SerializeTupleStruct serialize_tuple_struct(name: Name, length: usize)
        SerializeStruct serialize_struct(name: Name, length: usize)
        SerializeTupleVariant serialize_tuple_variant(name: Name, index: u32, variant: Name, length: usize)
        SerializeStructVariant serialize_struct_variant(name: Name, index: u32, variant: Name, length: usize)
    }

    fn serialize_str(self, text: &str) -> Result<()> {
        self.serialize_bytes(text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        bytes.len().serialize(&mut self.0)?;
        buffers::extend(self.0.output.0, bytes);
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        self.0.serialize_some(&())?;
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<()> {
        self.0.serialize_unit_variant(name, index, variant)?;
        value.serialize(self)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<()> {
        if let Some(bytes) = byte_vec::bytes(&items) {
            return self.serialize_bytes(bytes);
        }
        let items = items.into_iter();
        let (least, most) = items.size_hint();
        self.0.serialize_seq(most.filter(|most| *most == least))?;
        for item in items {
            item.serialize(&mut *self)?;
        }
        Ok(())
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Implements the traits that serialize the elements of a compound value. The format has no separators and no
/// terminator.
macro_rules! parts {
    ($($parts:ident: $($method:ident($($key:ty)?))+;)*) => { $(
        impl ser::$parts for &mut PostcardWriter<'_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $key,)? value: &T) -> Result<()> {
                value.serialize(&mut **self)
            })+

            fn end(self) -> Result<()> {
                Ok(())
            }
        }
    )* };
}

parts! {
    SerializeSeq: serialize_element();
    SerializeMap: serialize_key() serialize_value();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeStruct: serialize_field(Name);
    SerializeStructVariant: serialize_field(Name);
}

/// Makes postcard append to a borrowed buffer. Postcard's own flavors own the buffer, and drop it on an error.
struct Appending<'a>(&'a mut Vec<u8>);

impl Flavor for Appending<'_> {
    type Output = ();

    fn try_push(&mut self, byte: u8) -> Result<()> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<()> {
        Ok(())
    }
}
