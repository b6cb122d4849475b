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
//!
//! Such a way is a *presentation*. A result is *ambiguous* if the reader has seen a sign that
//! another presentation could give another value.
//!
//! # Changes
//! A type can accept a value without keeping all of it. So each decoder also returns the most
//! serious [`ValueChange`] that it has found, and its caller reports that. A value that was written
//! as the same type is encoded again and compared, in `difference`. Otherwise, the reader's
//! `sightings` show what a struct or an enum has dropped. What a type drops from serde's buffer is
//! invisible, apart from the case in `flattened`.
//!
//! No check gives a type a value that was not sent, because its `Deserialize` may panic, and its
//! `Drop` may have effects.

use serde::Serialize;
use serde::de::DeserializeOwned;

mod change;
mod difference;
mod error;
mod fingerprint;
mod flattened;
mod inspect;
pub mod message_pack;
mod outline;
mod reader;
mod sightings;
mod spelling;
mod token;
mod writer;

pub use change::{ChangeKind, ValueChange};
use difference::{Difference, differences};
pub use error::ValueError;
use fingerprint::{Order, fingerprint};
pub use inspect::{describe, is_err, is_negative};
use reader::{Ambiguities, Presentation, ValueReader};
use sightings::{IgnoredField, Sightings};
pub use token::MAX_DEPTH;
use writer::ValueWriter;

/// The presentations to try after the usual one. Those that can lose a `Some` come last.
const FALLBACK_PRESENTATIONS: [Presentation; 4] = [
    Presentation::Json,
    Presentation::Exact,
    Presentation::UsualWithoutSome,
    Presentation::JsonWithoutSome,
];

/// The checks that cost every value of a correct type another pass are left out above this size.
const MAX_CHECKED_BYTES: usize = 32 << 10;

/// A value, and how it differs from the one that was sent.
#[derive(Debug)]
pub struct Decoded<T> {
    pub value: T,
    pub change: Option<ValueChange>,
}

impl<T> Decoded<T> {
    pub fn unchanged(value: T) -> Self {
        Self {
            value,
            change: None,
        }
    }

    /// Accepts that `T` reads only a subset of the fields.
    pub fn allow_surplus(mut self) -> Self {
        self.change.take_if(|change| change.is_surplus());
        self
    }
}

/// The type with which a value was encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WrittenAs {
    /// The type that decodes it.
    SameType,
    /// Any type with the same names, such as that of another build.
    AnyType,
}

/// Appends `value` to `out`. An error leaves `out` unchanged.
pub fn append<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let original_length = out.len();
    let result = value.serialize(&mut ValueWriter::new(out));
    if result.is_err() {
        out.truncate(original_length);
    }
    result
}

pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, ValueError> {
    let mut out = Vec::new();
    append(value, &mut out)?;
    Ok(out)
}

/// Like [`decode_and_compare`], for one of this library's own types, which keep all their fields.
pub fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueError> {
    decode_and_compare(bytes, WrittenAs::SameType).map(|decoded| decoded.value)
}

/// Decodes a value. If the usual presentation fails or is ambiguous, this function prefers the
/// presentation whose result encodes to `bytes` again.
pub fn decode_and_compare<T: Serialize + DeserializeOwned>(
    bytes: &[u8],
    written_as: WrittenAs,
) -> Result<Decoded<T>, ValueError> {
    // The result in case no presentation encodes to `bytes` again.
    let mut fallback = match read::<T>(bytes, Presentation::Usual) {
        Ok(reading) if reading.ambiguities == Ambiguities::NONE => {
            let mut change = None;
            if written_as == WrittenAs::SameType && reading.sightings.has_left_out_field {
                change = find_wrong_default(&reading.value, bytes);
            }
            return Ok(reading.with_change(change));
        }
        Ok(reading) if reading.encodes_to(bytes) => return Ok(reading.with_change(None)),
        uncertain => uncertain,
    };

    // Matching by position can put a value into the wrong field, so it is the last resort.
    let presentations = FALLBACK_PRESENTATIONS
        .into_iter()
        .chain([Presentation::ByPosition]);
    for presentation in presentations {
        let Ok(reading) = read::<T>(bytes, presentation) else {
            continue;
        };
        if reading.encodes_to(bytes) {
            return Ok(reading.with_change(None));
        }

        // A type may change its value on purpose, as with `skip_deserializing`. Then no result
        // encodes to the same bytes. For that case, keep the first result from a presentation that
        // matches names and loses no `Some`.
        let keeps_names_and_options =
            matches!(presentation, Presentation::Json | Presentation::Exact);
        if keeps_names_and_options && fallback.is_err() {
            fallback = Ok(reading);
        }
    }

    let reading = fallback?;
    let change = match (written_as, encode(&reading.value)) {
        // A value that differs each time, such as the age of an `Instant`, cannot be compared.
        (WrittenAs::SameType, Ok(arrived)) if reading.encodes_to(&arrived) => {
            explain_difference(bytes, &arrived, &reading.sightings)
        }
        _ => reading.sightings.change(bytes),
    };
    Ok(reading.with_change(change))
}

/// Decodes a type without `Serialize`, from a value that may have been written as another type with
/// the same names.
pub fn decode_by_name<T: DeserializeOwned>(bytes: &[u8]) -> Result<Decoded<T>, ValueError> {
    Ok(read_by_name(bytes)?.into_decoded(bytes))
}

/// Decodes a type without `Serialize`, from a value that was written as that same type.
pub fn decode_same_type<T: DeserializeOwned>(bytes: &[u8]) -> Result<Decoded<T>, ValueError> {
    let by_name = match read_by_name(bytes) {
        Ok(reading) if !reading.ambiguities.has_unknown_name => {
            return Ok(reading.into_decoded(bytes));
        }
        by_name => by_name,
    };

    // The type may read other names than it writes, as with `rename(serialize = ..)`. So match its
    // fields by position, unless the reader sees a sign that the positions differ, too.
    let reading = match read(bytes, Presentation::ByPosition) {
        Ok(reading) if !reading.ambiguities.may_be_shifted => reading,
        _ => by_name?,
    };
    Ok(reading.into_decoded(bytes))
}

/// The result of one presentation.
struct Reading<T> {
    value: T,
    presentation: Presentation,
    ambiguities: Ambiguities,
    sightings: Sightings,
}

impl<T> Reading<T> {
    fn with_change(self, change: Option<ValueChange>) -> Decoded<T> {
        let value = self.value;
        Decoded { value, change }
    }

    fn into_decoded(self, bytes: &[u8]) -> Decoded<T> {
        let change = self.sightings.change(bytes);
        self.with_change(change)
    }
}

impl<T: Serialize> Reading<T> {
    fn encodes_to(&self, bytes: &[u8]) -> bool {
        encode(&self.value).is_ok_and(|encoded| is_same_value(&encoded, bytes, self.presentation))
    }
}

/// Tries the presentations that match fields and variants by name. Returns the first success, or
/// else the first error.
fn read_by_name<T: DeserializeOwned>(bytes: &[u8]) -> Result<Reading<T>, ValueError> {
    let first_error = match read(bytes, Presentation::Usual) {
        Ok(reading) => return Ok(reading),
        Err(error) => error,
    };

    FALLBACK_PRESENTATIONS
        .into_iter()
        .find_map(|presentation| read(bytes, presentation).ok())
        .ok_or(first_error)
}

/// Decodes `bytes` in one presentation. Fails if bytes are left after the value.
fn read<T: DeserializeOwned>(
    bytes: &[u8],
    presentation: Presentation,
) -> Result<Reading<T>, ValueError> {
    let mut reader = ValueReader::new(bytes, presentation);
    loop {
        let result = T::deserialize(&mut reader);
        // The reader asks for another pass if it has given `Some(None)` to an option in `T` that
        // has no inner option. The next reader gives `None` to that option.
        if let Some(next_reader) = reader.retry(bytes) {
            reader = next_reader;
            continue;
        }

        let value = result?;
        let (ambiguities, sightings) = reader.finish()?;
        return Ok(Reading {
            value,
            presentation,
            ambiguities,
            sightings,
        });
    }
}

/// Whether the result of `presentation`, encoded as `arrived`, is the value that was `sent`. The
/// bytes can differ, because two equal `HashMap`s write their entries in different orders.
fn is_same_value(arrived: &[u8], sent: &[u8], presentation: Presentation) -> bool {
    if arrived == sent {
        return true;
    }
    if arrived.len() != sent.len() {
        return false;
    }

    let match_in = |order| match (fingerprint(arrived, order), fingerprint(sent, order)) {
        (Ok(of_arrived), Ok(of_sent)) => of_arrived == of_sent,
        _ => false,
    };
    if presentation != Presentation::ByPosition {
        return match_in(Order::None);
    }
    // Fields that were written in another order have exchanged their values. That is harmless only
    // if those are exactly equal.
    match_in(Order::OfFields) || match_in(Order::OfItems)
}

/// Finds a field that `skip_serializing_if` has left out, and whose default is another value.
fn find_wrong_default<T: Serialize>(value: &T, sent: &[u8]) -> Option<ValueChange> {
    if sent.len() > MAX_CHECKED_BYTES {
        return None;
    }

    // Such a field is no longer left out, and no value is shorter than its placeholder.
    let arrived = encode(value).ok()?;
    if arrived == sent || arrived.len() < sent.len() {
        return None;
    }
    let found = differences(sent, &arrived);
    let difference = found.iter().find(|difference| difference.was_left_out)?;
    Some(change_at(difference, ChangeKind::Altered))
}

/// Names the most serious change of a value of the same type.
fn explain_difference(sent: &[u8], arrived: &[u8], sightings: &Sightings) -> Option<ValueChange> {
    let ignored = sightings.ignored_fields(sent);
    differences(sent, arrived)
        .iter()
        .map(|difference| change_at(difference, classify(difference, &ignored)))
        .min_by_key(|change| change.kind.rank())
}

fn classify(difference: &Difference<'_>, ignored: &[IgnoredField<'_>]) -> ChangeKind {
    let ignored_as = ignored
        .iter()
        .find(|field| difference.names.contains(&field.name))
        .map(|field| &field.kind);
    match ignored_as {
        // The struct is not meant to read the field, as with `skip_deserializing`. If the struct
        // seems to lack another field, that is an alias.
        Some(ChangeKind::Surplus | ChangeKind::Dropped { .. }) => ChangeKind::Surplus,
        None if difference.is_changed_scalar => ChangeKind::ChangedScalar,
        _ => ChangeKind::Altered,
    }
}

fn change_at(difference: &Difference<'_>, kind: ChangeKind) -> ValueChange {
    let path = difference.names.join(".");
    ValueChange { path, kind }
}
