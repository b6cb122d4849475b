//! Encodes serde values as payloads, in one of three encodings. The message header says which one.

use std::any::Any;

use postcard::ser_flavors::Flavor;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::term;

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Encoding {
    /// Between equal builds: not self-describing, so both sides must use the same type.
    Postcard,
    /// Between different builds: self-describing, so that decoding another type fails.
    MessagePack,
    /// With nodes of Erlang.
    Term,
}

impl Encoding {
    /// Appends `value` to `out`; an error leaves `out` unchanged.
    pub(crate) fn append<T: Serialize + ?Sized>(self, value: &T, out: &mut Vec<u8>) -> Result<(), String> {
        match self {
            Self::Postcard => to_postcard(value, out),
            Self::MessagePack => to_message_pack(value, out),
            Self::Term => term::append(value, out),
        }
    }

    /// Decodes `bytes`, which must hold one value and nothing else.
    pub(crate) fn decode<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, String> {
        match self {
            Self::Postcard => from_postcard(bytes),
            Self::MessagePack => from_message_pack(bytes),
            Self::Term => term::decode(bytes),
        }
    }
}

// Callers that know the encoding call these functions, so that their types are compiled for one encoding only.

pub(crate) fn to_postcard<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), String> {
    let before = out.len();
    postcard::serialize_with_flavor(value, Appending(&mut *out)).map_err(|error| {
        out.truncate(before);
        error.to_string()
    })
}

/// Encodes a value of this crate's own types.
pub(crate) fn encoded<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    // Encoding our own types into memory cannot fail.
    to_postcard(value, &mut out).unwrap_or_else(|error| unreachable!("a type of this crate: {error}"));
    out
}

pub(crate) fn to_message_pack<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), String> {
    let before = out.len();
    value.serialize(&mut rmp_serde::Serializer::new(&mut *out).with_struct_map()).map_err(|error| {
        out.truncate(before);
        error.to_string()
    })
}

pub(crate) fn from_postcard<T: DeserializeOwned>(mut bytes: &[u8]) -> Result<T, String> {
    let value = split(&mut bytes)?;
    whole(value, bytes)
}

/// Encodes like [`to_postcard`], with the same result, but copies a `Vec<u8>` at once: serde visits each byte.
pub(crate) fn put<T: Serialize + 'static>(value: &T, out: &mut Vec<u8>) -> Result<(), String> {
    let Some(bytes) = (value as &dyn Any).downcast_ref::<Vec<u8>>() else { return to_postcard(value, out) };
    to_postcard(&bytes.len(), out)?;
    out.extend_from_slice(bytes);
    Ok(())
}

/// Takes the value that [`put`] wrote from the start of `bytes`.
pub(crate) fn take<T: DeserializeOwned + 'static>(bytes: &mut &[u8]) -> Result<T, String> {
    let mut copied: Option<T> = None;
    if let Some(copied) = (&mut copied as &mut dyn Any).downcast_mut::<Option<Vec<u8>>>() {
        *copied = Some(split::<&[u8]>(bytes)?.to_vec());
    }
    copied.map_or_else(|| split(bytes), Ok)
}

/// Decodes a value that [`put`] wrote, which must be all of `bytes`.
pub(crate) fn take_whole<T: DeserializeOwned + 'static>(mut bytes: &[u8]) -> Result<T, String> {
    let value = take(&mut bytes)?;
    whole(value, bytes)
}

fn split<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Result<T, String> {
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(|error| error.to_string())?;
    *bytes = rest;
    Ok(value)
}

pub(crate) fn from_message_pack<T: DeserializeOwned>(mut bytes: &[u8]) -> Result<T, String> {
    let value = T::deserialize(&mut rmp_serde::Deserializer::new(&mut bytes)).map_err(|error| error.to_string())?;
    whole(value, bytes)
}

/// Whether `bytes` encode the `Err` of a `Result`, in either encoding. The first byte decides for most results.
pub(crate) fn is_err<T>(bytes: &[u8]) -> bool {
    (bytes.starts_with(&[1]) || bytes.starts_with(b"\x81\xa3Err"))
        && std::any::type_name::<T>().starts_with("core::result::Result<")
}

pub(crate) fn whole<T>(value: T, rest: &[u8]) -> Result<T, String> {
    if rest.is_empty() { Ok(value) } else { Err(format!("{} bytes too many", rest.len())) }
}

/// Makes postcard append to a borrowed buffer. Postcard's own flavors own the buffer, and drop it on an error.
struct Appending<'a>(&'a mut Vec<u8>);

impl Flavor for Appending<'_> {
    type Output = ();

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_copied_at_once_are_what_serde_writes() {
        for length in [0, 1, 127, 128, 70_000] {
            let bytes = vec![200_u8; length];
            let (mut copied, mut visited) = (Vec::new(), Vec::new());
            put(&bytes, &mut copied).unwrap();
            to_postcard(&bytes, &mut visited).unwrap();
            assert!(copied == visited, "{length} bytes");
            assert!(take_whole::<Vec<u8>>(&visited).unwrap() == bytes, "{length} bytes");
            assert!(take_whole::<Vec<u8>>(&copied[1..]).is_err(), "{length} bytes");
        }
    }
}
