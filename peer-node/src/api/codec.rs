//! Encodes serde values as payloads, in one of three encodings. The message header names the encoding.
//!
//! Identical builds use postcard, which is fast. The build id of the linker shows whether two builds are identical.
//! Different builds, and all calls by name, use MessagePack with named fields, because postcard can decode a value as
//! the wrong type without reporting an error.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::term;

mod reader;
mod writer;

use reader::PostcardReader;
use writer::PostcardWriter;

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Encoding {
    /// Used between identical builds. The format is not self-describing, so both sides must use the same type.
    Postcard,
    /// Used between different builds. The format is self-describing, so decoding a value as the wrong type fails.
    MessagePack,
    /// Erlang's external term format, used with Erlang nodes.
    Term,
}

/// Why a value cannot be encoded or decoded.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    #[error(transparent)]
    Postcard(#[from] postcard::Error),
    #[error(transparent)]
    ToMessagePack(#[from] rmp_serde::encode::Error),
    #[error(transparent)]
    FromMessagePack(#[from] rmp_serde::decode::Error),
    #[error(transparent)]
    Term(#[from] term::InvalidTerm),
    #[error("{0} extra bytes follow the value")]
    ExtraBytes(usize),
}

impl Encoding {
    /// Appends `value` to `out`; an error leaves `out` unchanged.
    pub fn append<T: Serialize + ?Sized>(self, value: &T, out: &mut Vec<u8>) -> Result<(), CodecError> {
        match self {
            Self::Postcard => to_postcard(value, out),
            Self::MessagePack => to_message_pack(value, out),
            Self::Term => Ok(term::append(value, out)?),
        }
    }

    /// Decodes `bytes`, which must hold one value and nothing else.
    pub fn decode<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, CodecError> {
        match self {
            Self::Postcard => from_postcard(bytes),
            Self::MessagePack => from_message_pack(bytes),
            Self::Term => from_term(bytes),
        }
    }
}

// Callers that know the encoding use the functions below directly. The compiler then generates code for their types in
// that encoding only.

pub fn to_postcard<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), CodecError> {
    let before = out.len();
    value.serialize(&mut PostcardWriter::new(out)).inspect_err(|_| out.truncate(before)).map_err(CodecError::from)
}

/// Encodes a value with postcard. The value must have one of this crate's own types, whose encoding cannot fail.
pub fn encoded<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    // Encoding our own types into memory cannot fail.
    to_postcard(value, &mut out).unwrap_or_else(|error| unreachable!("a type of this crate: {error}"));
    out
}

pub fn to_message_pack<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), CodecError> {
    let before = out.len();
    value
        .serialize(&mut rmp_serde::Serializer::new(&mut *out).with_struct_map())
        .inspect_err(|_| out.truncate(before))
        .map_err(CodecError::from)
}

pub fn from_postcard<T: DeserializeOwned>(mut bytes: &[u8]) -> Result<T, CodecError> {
    let value = take(&mut bytes)?;
    whole(value, bytes)
}

/// Decodes a postcard value from the start of `bytes`, and advances `bytes` past it.
pub fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, CodecError> {
    let mut reader = PostcardReader::new(bytes);
    let value = T::deserialize(&mut reader)?;
    *bytes = reader.rest()?;
    Ok(value)
}

pub fn from_message_pack<T: DeserializeOwned>(mut bytes: &[u8]) -> Result<T, CodecError> {
    let value = T::deserialize(&mut rmp_serde::Deserializer::new(&mut bytes))?;
    whole(value, bytes)
}

pub fn from_term<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    Ok(term::decode(bytes)?)
}

/// Encodes a value as MessagePack, with the text form of types such as `SocketAddr`. Serde expects that form inside
/// flattened and untagged types.
pub fn to_readable<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    let mut encoder = rmp_serde::Serializer::new(Vec::new()).with_struct_map().with_human_readable();
    value.serialize(&mut encoder).map(|()| encoder.into_inner()).map_err(CodecError::from)
}

/// Decodes the result of [`to_readable`].
pub fn from_readable<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    T::deserialize(&mut rmp_serde::Deserializer::new(bytes).with_human_readable()).map_err(CodecError::from)
}

/// Whether `T` is a `Result`, and `bytes` encode its `Err` variant in postcard or MessagePack. The leading bytes are
/// checked first, because that check rules out most values.
pub fn is_err<T>(bytes: &[u8]) -> bool {
    (bytes.starts_with(&[1]) || bytes.starts_with(b"\x81\xa3Err"))
        && std::any::type_name::<T>().starts_with("core::result::Result<")
}

pub(crate) fn whole<T>(value: T, rest: &[u8]) -> Result<T, CodecError> {
    if rest.is_empty() { Ok(value) } else { Err(CodecError::ExtraBytes(rest.len())) }
}
