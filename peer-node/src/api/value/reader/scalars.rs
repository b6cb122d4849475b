//! Passes a scalar to a visitor.

use serde::de::Visitor;

use crate::api::value::error::Result;
use crate::api::value::token::{ValueToken, damaged_error, narrow, tag};

/// Presents the scalar with the type that it was written as.
pub(super) fn visit<'de, V: Visitor<'de>>(token: ValueToken<'de>, visitor: V) -> Result<V::Value> {
    match token {
        ValueToken::Unit => visitor.visit_unit(),
        ValueToken::None => visitor.visit_none(),
        ValueToken::Bool(value) => visitor.visit_bool(value),
        ValueToken::Unsigned { value, tag } => match tag {
            tag::U8 => visitor.visit_u8(narrow(value)?),
            tag::U16 => visitor.visit_u16(narrow(value)?),
            tag::U32 => visitor.visit_u32(narrow(value)?),
            tag::U64 => visitor.visit_u64(narrow(value)?),
            _ => visitor.visit_u128(value),
        },
        ValueToken::Signed { value, tag } => match tag {
            tag::I8 => visitor.visit_i8(narrow(value)?),
            tag::I16 => visitor.visit_i16(narrow(value)?),
            tag::I32 => visitor.visit_i32(narrow(value)?),
            tag::I64 => visitor.visit_i64(narrow(value)?),
            _ => visitor.visit_i128(value),
        },
        ValueToken::F32(value) => visitor.visit_f32(value),
        ValueToken::F64(value) => visitor.visit_f64(value),
        ValueToken::Char(value) => visitor.visit_char(value),
        ValueToken::Str(text) | ValueToken::Variant { name: text, .. } => {
            visitor.visit_borrowed_str(text)
        }
        ValueToken::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
        // These tokens are no scalars. `ValueReader::visit` handles them itself.
        ValueToken::Some
        | ValueToken::ByteList(_)
        | ValueToken::Seq(_)
        | ValueToken::Map(_)
        | ValueToken::Struct { .. } => Err(damaged_error()),
    }
}

/// Presents the scalar with the type that serde_json would give it, if that loses nothing.
pub(super) fn visit_as_json<'de, V: Visitor<'de>>(
    token: ValueToken<'de>,
    visitor: V,
) -> Result<V::Value> {
    // serde_json presents a negative integer as an `i64`, and any other as a `u64`.
    const I64_MIN: i128 = i64::MIN as i128;
    const U64_MAX: i128 = u64::MAX as i128;

    match token {
        // serde_json presents `null` as a unit.
        ValueToken::None => visitor.visit_unit(),
        ValueToken::Unsigned { value, .. } if value <= U64_MAX as u128 => {
            visitor.visit_u64(value as u64)
        }
        ValueToken::Signed {
            value: value @ 0..=U64_MAX,
            ..
        } => visitor.visit_u64(value as u64),
        ValueToken::Signed {
            value: value @ I64_MIN..0,
            ..
        } => visitor.visit_i64(value as i64),
        ValueToken::Char(value) => visitor.visit_str(value.encode_utf8(&mut [0; 4])),
        _ => visit(token, visitor),
    }
}

/// The string that JSON has for a key that is a number or a `bool`.
pub(super) fn key_text(token: ValueToken<'_>) -> Option<String> {
    match token {
        ValueToken::Bool(value) => Some(value.to_string()),
        ValueToken::Unsigned { value, .. } => Some(value.to_string()),
        ValueToken::Signed { value, .. } => Some(value.to_string()),
        ValueToken::F32(value) => Some(format!("{value:?}")),
        ValueToken::F64(value) => Some(format!("{value:?}")),
        _ => None,
    }
}
