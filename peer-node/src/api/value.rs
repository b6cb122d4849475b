//! The encoding of users' values: arguments, results, messages, and the values of shared functions
//! and hooks.
//!
//! # Why it is our own
//! Attributes such as `flatten`, `tag` and `skip_serializing_if` need a format that describes
//! itself, which postcard does not. The binary formats that do (rmp-serde, ciborium,
//! minicbor-serde, pot and serde-brief) turn `Some(None)` into `None`. RON keeps it, but refuses a
//! field name that has a space, and writes each byte of a `Vec<u8>` as text.
//!
//! # Writing and reading
//! The `writer` records what `Serialize` tells it, as the tokens of the module `token`. It calls
//! itself human-readable, because serde expects the text form of a `SocketAddr` inside flattened
//! and tagged types.
//!
//! A `Deserialize` often accepts only what its author's format provides. One expects the keys of a
//! map as strings, as in JSON, and another expects a struct as a sequence, as in postcard. So the
//! `reader` can present the same bytes in several ways, and the functions of this module choose
//! among them. Nearly all values need only the first one.

use serde::Serialize;
use serde::de::DeserializeOwned;

mod error;
mod inspect;
mod reader;
mod token;
mod writer;

pub use error::ValueError;
pub use inspect::{describe, is_err, is_negative};
use reader::{Ambiguities, Presentation, ValueReader};
pub use token::MAX_DEPTH;
use writer::ValueWriter;

/// The presentations to try after the usual one. Those that can lose a `Some` come last.
const FALLBACK_PRESENTATIONS: [Presentation; 4] = [
    Presentation::Json,
    Presentation::Exact,
    Presentation::UsualWithoutSome,
    Presentation::JsonWithoutSome,
];

/// Appends `value` to `out`. An error leaves `out` unchanged.
pub fn append<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let length = out.len();
    let result = value.serialize(&mut ValueWriter::new(out));
    if result.is_err() {
        out.truncate(length);
    }
    result
}

pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, ValueError> {
    let mut out = Vec::new();
    append(value, &mut out)?;
    Ok(out)
}

/// Decodes a value. In case of doubt, it takes the presentation whose result encodes to those bytes
/// again, in any order.
pub fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueError> {
    let mut fallback = match read(bytes, Presentation::Usual) {
        Ok(first) if first.ambiguities == Ambiguities::NONE || encodes_to(&first.value, bytes) => {
            return Ok(first.value);
        }
        first => first.map(|first| first.value),
    };

    for presentation in FALLBACK_PRESENTATIONS
        .into_iter()
        .chain([Presentation::ByPosition])
    {
        let Ok(other) = read(bytes, presentation) else {
            continue;
        };
        if encodes_to(&other.value, bytes) {
            return Ok(other.value);
        }
        // A type may change its value on purpose, as with `skip_deserializing`. Then no result
        // encodes to the same bytes.
        if matches!(presentation, Presentation::Json | Presentation::Exact) && fallback.is_err() {
            fallback = Ok(other.value);
        }
    }
    fallback
}

/// Decodes a type without `Serialize`, from a value that may have been written as another type with
/// the same names.
pub fn decode_by_name<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueError> {
    read_by_name(bytes).map(|decoded| decoded.value)
}

/// Decodes a type without `Serialize`, from a value that was written as that same type.
pub fn decode_same_type<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueError> {
    let by_name = match read_by_name(bytes) {
        Ok(decoded) if !decoded.ambiguities.has_unknown_name => return Ok(decoded.value),
        by_name => by_name.map(|decoded| decoded.value),
    };
    match read(bytes, Presentation::ByPosition) {
        Ok(decoded) if !decoded.ambiguities.may_be_shifted => Ok(decoded.value),
        _ => by_name,
    }
}

struct DecodedValue<T> {
    value: T,
    ambiguities: Ambiguities,
}

/// Returns the first success, or else the first error.
fn read_by_name<T: DeserializeOwned>(bytes: &[u8]) -> Result<DecodedValue<T>, ValueError> {
    read(bytes, Presentation::Usual).or_else(|first_error| {
        FALLBACK_PRESENTATIONS
            .into_iter()
            .find_map(|presentation| read(bytes, presentation).ok())
            .ok_or(first_error)
    })
}

fn read<T: DeserializeOwned>(
    bytes: &[u8],
    presentation: Presentation,
) -> Result<DecodedValue<T>, ValueError> {
    let mut reader = ValueReader::new(bytes, presentation);
    loop {
        let result = T::deserialize(&mut reader);
        match reader.retry(bytes) {
            Some(next) => reader = next,
            None => {
                return Ok(DecodedValue {
                    value: result?,
                    ambiguities: reader.finish()?,
                });
            }
        }
    }
}

/// Whether `value` encodes to `bytes`. The order of the bytes may differ, because that of a
/// `HashMap` does.
fn encodes_to<T: Serialize>(value: &T, bytes: &[u8]) -> bool {
    encode(value).is_ok_and(|again| {
        again == bytes
            || again.len() == bytes.len() && byte_histogram(&again) == byte_histogram(bytes)
    })
}

/// How often each value of a byte occurs.
fn byte_histogram(bytes: &[u8]) -> [usize; 256] {
    let mut counts = [0; 256];
    for byte in bytes {
        counts[usize::from(*byte)] += 1;
    }
    counts
}
