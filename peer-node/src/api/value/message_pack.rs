//! Finds the changes of values that are exchanged with an older release, in MessagePack.

use std::fmt;

use serde::de::{self, DeserializeOwned, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserializer, Serialize, Serializer};

use super::change::{ChangeKind, ValueChange};
use super::outline::{Outline, path_to};
use super::reader::Presentation;
use super::token::{COMPOUND_HEADER_BYTES, MAX_DEPTH, ValueToken, tag, too_deep_error};
use super::writer::ValueWriter;
use super::{Decoded, MAX_CHECKED_BYTES, encode, read};

/// Returns the change that writing `value` as MessagePack causes, if any.
pub fn change_on_writing<T: Serialize + ?Sized>(value: &T) -> Option<ValueChange> {
    find_some_without_value(&encode(value).ok()?)
}

fn find_some_without_value(bytes: &[u8]) -> Option<ValueChange> {
    let may_have_one = bytes
        .array_windows()
        .any(|pair| matches!(pair, [tag::SOME, tag::NONE | tag::UNIT]));
    if !may_have_one {
        return None;
    }

    let mut found = Vec::new();
    let mut unvisited = vec![(Outline::of(bytes), false)];
    while let Some((outline, is_field)) = unvisited.pop() {
        if outline.token() == Some(ValueToken::Some) && outline.cursor().is_null() {
            found.push((outline.start, ChangeKind::SomeWithoutValue { is_field }));
            continue;
        }
        let values = outline.parts().into_iter().filter_map(|part| part.value);
        unvisited.extend(values.map(|value| (value, outline.has_fields())));
    }

    let (offset, kind) = found
        .into_iter()
        .min_by_key(|(offset, kind)| (kind.rank(), *offset))?;
    let path = path_to(bytes, offset);
    Some(ValueChange { path, kind })
}

/// Decodes a translation of `message_pack`, because only our own reader records what a type drops.
/// Returns `None` if the value is too large for that, or if `T` refuses the translation.
pub fn decode_translated<T: DeserializeOwned>(message_pack: &[u8]) -> Option<Decoded<T>> {
    let bytes = translate(message_pack)?;
    let reading = read::<T>(&bytes, Presentation::Compact).ok()?;
    Some(reading.into_decoded(&bytes))
}

fn translate(mut message_pack: &[u8]) -> Option<Vec<u8>> {
    if message_pack.len() > MAX_CHECKED_BYTES {
        return None;
    }

    let mut out = Vec::new();
    let translator = Translator {
        out: &mut out,
        depth: 0,
    };
    translator
        .deserialize(&mut rmp_serde::Deserializer::new(&mut message_pack))
        .ok()?;
    message_pack.is_empty().then_some(out)
}

/// Appends the value that it visits to `out`.
struct Translator<'a> {
    out: &'a mut Vec<u8>,
    depth: usize,
}

impl Translator<'_> {
    fn write<E: de::Error>(self, scalar: impl Serialize) -> Result<(), E> {
        super::append(&scalar, self.out).map_err(E::custom)
    }

    fn part(&mut self) -> Translator<'_> {
        Translator {
            out: self.out,
            depth: self.depth + 1,
        }
    }

    /// Writes a sequence or a map. `write_next` returns false at its end.
    fn write_compound<E: de::Error>(
        mut self,
        tag: u8,
        mut write_next: impl FnMut(&mut Self) -> Result<bool, E>,
    ) -> Result<(), E> {
        if self.depth >= MAX_DEPTH {
            return Err(E::custom(too_deep_error()));
        }

        let start = self.out.len();
        self.out.extend_from_slice(&[tag, 0, 0, 0, 0]);
        let mut count = 0_u32;
        while write_next(&mut self)? {
            count += 1;
        }
        self.out[start + 1..start + COMPOUND_HEADER_BYTES].copy_from_slice(&count.to_le_bytes());
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Translator<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Translator<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.write(())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.write(value)
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        self.write(value)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        self.write(value)
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        self.write(value)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.write(text)
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<(), E> {
        ValueWriter::new(self.out)
            .serialize_bytes(bytes)
            .map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.write_compound(tag::SEQ, |this| {
            Ok(items.next_element_seed(this.part())?.is_some())
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.write_compound(tag::MAP, |this| {
            let has_entry = entries.next_key_seed(this.part())?.is_some();
            if has_entry {
                entries.next_value_seed(this.part())?;
            }
            Ok(has_entry)
        })
    }
}
