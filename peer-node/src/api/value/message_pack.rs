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

/// Defines the methods of the visitor that write a scalar as it is.
macro_rules! write_scalars {
    ($($method:ident($scalar:ty),)*) => {$(
        fn $method<E: de::Error>(self, value: $scalar) -> Result<(), E> {
            self.write(value)
        }
    )*};
}

impl<'de> Visitor<'de> for Translator<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.write(())
    }

    // Each number keeps its width, because a type such as `serde_value::Value` stores that.
    write_scalars! {
        visit_bool(bool),
        visit_u8(u8),
        visit_u16(u16),
        visit_u32(u32),
        visit_u64(u64),
        visit_i8(i8),
        visit_i16(i16),
        visit_i32(i32),
        visit_i64(i64),
        visit_f32(f32),
        visit_f64(f64),
        visit_str(&str),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_translated_number_keeps_its_width() {
        let numbers = (1_u8, 300_u16, 70_000_u32, -1_i8, -300_i16, 0.1_f32, 0.1_f64);
        let message_pack = rmp_serde::to_vec(&numbers).unwrap();
        let translated = translate(&message_pack).unwrap();

        let tokens: Vec<_> = Outline::of(&translated)
            .parts()
            .iter()
            .filter_map(|part| part.value?.token())
            .collect();
        let unsigned = |value, tag| ValueToken::Unsigned { value, tag };
        let signed = |value, tag| ValueToken::Signed { value, tag };
        let expected = [
            unsigned(1, tag::U8),
            unsigned(300, tag::U16),
            unsigned(70_000, tag::U32),
            signed(-1, tag::I8),
            signed(-300, tag::I16),
            ValueToken::F32(0.1),
            ValueToken::F64(0.1),
        ];
        assert_eq!(tokens, expected);
    }
}
