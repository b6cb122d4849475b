//! The encodings of payloads. The header of a message tells which one its payload has.
//!
//! Users' values have the encoding of the module [`value`], unless an older release or an Erlang
//! node must read them. This library's own messages use postcard.

use std::convert::Infallible;

use peer_base::os;
use postcard::ser_flavors::Flavor;
use postcard::{DecodeError, DeserializerError, SerializerError, UnexpectedEnd};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::value::{self, Decoded, ValueError};
use crate::term;

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Encoding {
    /// Used for this library's own messages, and between identical builds of an older release.
    Postcard,
    /// Used with the builds of older releases.
    MessagePack,
    /// Erlang's external term format, used with Erlang nodes.
    Term,
    /// A [`value`] that may be read as another type with the same names.
    Value,
    /// A [`value`] from an identical build, which must be read as the type that was written.
    TypedValue,
}

/// Why a value cannot be encoded or decoded.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error(transparent)]
    ToPostcard(#[from] SerializerError<Infallible, Infallible>),
    #[error(transparent)]
    FromPostcard(#[from] InvalidPostcard),
    #[error(transparent)]
    ToMessagePack(#[from] rmp_serde::encode::Error),
    #[error(transparent)]
    FromMessagePack(#[from] rmp_serde::decode::Error),
    #[error(transparent)]
    Term(#[from] term::InvalidTerm),
    #[error("{0} extra bytes follow the value")]
    ExtraBytes(usize),
}

/// Why postcard cannot decode some bytes. Its own errors show only a name, such as "Pop".
#[derive(Debug, thiserror::Error)]
#[error("{}", self.problem())]
pub struct InvalidPostcard(DeserializerError<UnexpectedEnd, Infallible>);

impl InvalidPostcard {
    fn problem(&self) -> &'static str {
        match self.0 {
            DeserializerError::Decode(DecodeError::Pop(_)) => "the bytes end inside a value",
            DeserializerError::Decode(DecodeError::BadVarint) => "a number is too large",
            DeserializerError::Decode(DecodeError::BadUtf8) => "a string is not UTF-8",
            _ => "the bytes are no value of the expected type",
        }
    }
}

impl Encoding {
    /// Chooses the encoding of a mailbox message, given the build ids of the process that reads it
    /// and of the process that passes it on. An older release cannot even pass on an encoding that
    /// it does not know.
    pub fn for_message(reader_build: u128, forwarder_build: u128) -> Self {
        if !os::knows_value_encoding(reader_build) || !os::knows_value_encoding(forwarder_build) {
            Self::MessagePack
        } else if reader_build == os::build_id() {
            Self::TypedValue
        } else {
            Self::Value
        }
    }

    /// Appends `value` to `out`; an error leaves `out` unchanged.
    pub fn append<T: Serialize + ?Sized>(
        self,
        value: &T,
        out: &mut Vec<u8>,
    ) -> Result<(), CodecError> {
        match self {
            Self::Postcard => to_postcard(value, out),
            Self::MessagePack => to_message_pack(value, out),
            Self::Term => Ok(term::append(value, out)?),
            Self::Value | Self::TypedValue => Ok(value::append(value, out)?),
        }
    }

    /// Decodes `bytes`, which must hold one value and nothing else.
    pub fn decode<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<Decoded<T>, CodecError> {
        match self {
            Self::Postcard => from_postcard(bytes).map(Decoded::unchanged),
            Self::MessagePack => decode_message_pack(bytes),
            Self::Term => from_term(bytes).map(Decoded::unchanged),
            Self::Value => Ok(value::decode_by_name(bytes)?),
            Self::TypedValue => Ok(value::decode_same_type(bytes)?),
        }
    }
}

// Callers that know the encoding use the functions below directly. The compiler then generates code
// for their types in that encoding only.

/// Appends `value` to `out`; an error leaves `out` unchanged.
pub fn to_postcard<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), CodecError> {
    let original_length = out.len();
    let result = postcard::serialize_with_flavor(value, AppendFlavor(out));
    if result.is_err() {
        out.truncate(original_length);
    }
    result.map_err(CodecError::from)
}

/// Encodes a value with postcard. The value must have one of this crate's own types, whose encoding
/// cannot fail.
pub fn to_postcard_vec<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    // Encoding our own types into memory cannot fail.
    to_postcard(value, &mut out)
        .unwrap_or_else(|error| unreachable!("a type of this crate: {error}"));
    out
}

/// Appends `value` to `out`; an error leaves `out` unchanged.
pub fn to_message_pack<T: Serialize + ?Sized>(
    value: &T,
    out: &mut Vec<u8>,
) -> Result<(), CodecError> {
    let original_length = out.len();
    let mut serializer = rmp_serde::Serializer::new(&mut *out).with_struct_map();
    let result = value.serialize(&mut serializer);
    if result.is_err() {
        out.truncate(original_length);
    }
    result.map_err(CodecError::from)
}

pub fn from_postcard<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let (value, rest) = take_postcard(bytes)?;
    reject_extra_bytes(value, rest)
}

/// Decodes the value at the start of `bytes`, and returns it with the bytes that follow it.
pub(crate) fn take_postcard<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), InvalidPostcard> {
    postcard::take_from_bytes(bytes).map_err(InvalidPostcard)
}

pub fn from_message_pack<T: DeserializeOwned>(mut bytes: &[u8]) -> Result<T, CodecError> {
    let value = T::deserialize(&mut rmp_serde::Deserializer::new(&mut bytes))?;
    reject_extra_bytes(value, bytes)
}

/// Like [`from_message_pack`], but also finds what `T` drops from a small value.
pub fn decode_message_pack<T: DeserializeOwned>(bytes: &[u8]) -> Result<Decoded<T>, CodecError> {
    match value::message_pack::decode_translated(bytes) {
        Some(decoded) => Ok(decoded),
        None => from_message_pack(bytes).map(Decoded::unchanged),
    }
}

pub fn from_term<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    Ok(term::decode(bytes)?)
}

/// Whether `T` is a `Result`, and `bytes` encode its `Err` variant as a [`value`] or in
/// MessagePack. The leading bytes are checked first, because that check rules out most values.
pub fn is_err<T>(bytes: &[u8]) -> bool {
    /// A map with one entry, whose key is the string "Err".
    const MESSAGE_PACK_ERR: &[u8] = b"\x81\xa3Err";

    let starts_with_err = value::is_err(bytes) || bytes.starts_with(MESSAGE_PACK_ERR);
    starts_with_err && std::any::type_name::<T>().starts_with("core::result::Result<")
}

fn reject_extra_bytes<T>(value: T, rest: &[u8]) -> Result<T, CodecError> {
    if rest.is_empty() {
        Ok(value)
    } else {
        Err(CodecError::ExtraBytes(rest.len()))
    }
}

/// Makes postcard append to a borrowed buffer. `postcard::to_extend` would copy a slice byte by
/// byte, which is slow in the unoptimized builds of tests.
struct AppendFlavor<'a>(&'a mut Vec<u8>);

impl Flavor for AppendFlavor<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_postcard_is_explained_in_words() {
        let problem = |bytes: &[u8]| {
            from_postcard::<(u16, String)>(bytes)
                .unwrap_err()
                .to_string()
        };

        assert_eq!(problem(&[1, 5, b'a']), "the bytes end inside a value");
        assert_eq!(problem(&[0xff, 0xff, 0xff]), "a number is too large");
        assert_eq!(problem(&[1, 1, 0xff]), "a string is not UTF-8");
    }

    #[test]
    fn an_older_release_neither_reads_nor_relays_a_value() {
        let own = os::build_id();
        // The low bits of a build id mark the releases that know the value encoding.
        let other = own ^ (1 << 127);
        let older = own ^ 1;

        assert_eq!(Encoding::for_message(own, other), Encoding::TypedValue);
        assert_eq!(Encoding::for_message(other, own), Encoding::Value);
        assert_eq!(Encoding::for_message(older, own), Encoding::MessagePack);
        assert_eq!(Encoding::for_message(own, older), Encoding::MessagePack);
    }
}
