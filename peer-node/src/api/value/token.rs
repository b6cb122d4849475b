//! The bytes of an encoded value. Different builds exchange them, so their meaning never changes.
//!
//! A token is one byte from [`tag`], followed by these parts:
//!
//! | token | parts |
//! |---|---|
//! | an integer, a `char` | a *number*: LEB128, after zigzag encoding if the type is signed |
//! | a float | its bytes, little-endian |
//! | a string, bytes, a list of bytes | the length as a number, and the bytes |
//! | `Some` | a value |
//! | a sequence, a tuple | a *count* of four bytes, little-endian, and that many values |
//! | a map | a count, and that many pairs of values |
//! | a struct | a count, and for each field a *name*, which is a string without a tag, and a value or `SKIPPED` |
//! | a variant | its index as a number, its name, and a value unless it is a unit variant |
//!
//! A newtype struct is written as its content, and a unit struct as `()`.

use super::error::{Result, ValueError};

/// How many sequences, maps, structs, variants and `Some`s may enclose a value. The limit keeps an
/// unoptimized build within the 2 MiB of a thread's stack.
pub const MAX_DEPTH: usize = 512;

/// The length of the token of a sequence, a map or a struct: its tag and its count.
pub(super) const COMPOUND_HEADER_BYTES: usize = 1 + size_of::<u32>();

pub(super) fn too_deep_error() -> ValueError {
    ValueError::new(format_args!(
        "the value is nested more than {MAX_DEPTH} levels deep"
    ))
}

pub(super) mod tag {
    pub(crate) const UNIT: u8 = 0;
    pub(crate) const NONE: u8 = 1;
    pub(crate) const SOME: u8 = 2;
    pub(crate) const FALSE: u8 = 3;
    pub(crate) const TRUE: u8 = 4;
    pub(crate) const U8: u8 = 5;
    pub(crate) const U16: u8 = 6;
    pub(crate) const U32: u8 = 7;
    pub(crate) const U64: u8 = 8;
    pub(crate) const U128: u8 = 9;
    pub(crate) const I8: u8 = 10;
    pub(crate) const I16: u8 = 11;
    pub(crate) const I32: u8 = 12;
    pub(crate) const I64: u8 = 13;
    pub(crate) const I128: u8 = 14;
    pub(crate) const F32: u8 = 15;
    pub(crate) const F64: u8 = 16;
    pub(crate) const CHAR: u8 = 17;
    pub(crate) const STR: u8 = 18;
    pub(crate) const BYTES: u8 = 19;
    pub(crate) const BYTE_LIST: u8 = 20;
    pub(crate) const SEQ: u8 = 21;
    pub(crate) const MAP: u8 = 22;
    pub(crate) const STRUCT: u8 = 23;
    pub(crate) const STRUCT_WITH_SKIPS: u8 = 24;
    pub(crate) const SKIPPED: u8 = 25;
    pub(crate) const UNIT_VARIANT: u8 = 26;
    pub(crate) const VARIANT: u8 = 27;
}

/// A whole scalar, or the beginning of a value that contains others.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ValueToken<'de> {
    Unit,
    None,
    Some,
    Bool(bool),
    /// The tag tells the width of the type.
    Unsigned {
        value: u128,
        tag: u8,
    },
    Signed {
        value: i128,
        tag: u8,
    },
    F32(f32),
    F64(f64),
    Char(char),
    Str(&'de str),
    /// What a type has passed to `serialize_bytes`.
    Bytes(&'de [u8]),
    /// A `Vec<u8>` or a `[u8]`, which serde treats as a sequence.
    ByteList(&'de [u8]),
    Seq(usize),
    Map(usize),
    /// The count includes the fields that `skip_serializing_if` has left out.
    Struct {
        count: usize,
        has_skips: bool,
    },
    Variant {
        index: u32,
        name: &'de str,
        has_value: bool,
    },
}

impl ValueToken<'_> {
    /// Returns how many items, entries, fields or other values follow this token as its parts.
    pub(super) fn part_count(self) -> usize {
        match self {
            Self::Seq(count) | Self::Map(count) | Self::Struct { count, .. } => count,
            Self::Some => 1,
            Self::Variant { has_value, .. } => usize::from(has_value),
            _ => 0,
        }
    }
}

/// Reads the tokens of an encoded value, one after another.
#[derive(Clone, Copy)]
pub(super) struct TokenCursor<'de> {
    pub(super) unread: &'de [u8],
}

impl<'de> TokenCursor<'de> {
    pub(super) fn read_token(&mut self) -> Result<ValueToken<'de>> {
        let &[tag, ref rest @ ..] = self.unread else {
            return Err(damaged_error());
        };
        self.unread = rest;

        Ok(match tag {
            tag::UNIT => ValueToken::Unit,
            tag::NONE => ValueToken::None,
            tag::SOME => ValueToken::Some,
            tag::FALSE => ValueToken::Bool(false),
            tag::TRUE => ValueToken::Bool(true),
            tag::U8..=tag::U128 => ValueToken::Unsigned {
                value: self.read_number()?,
                tag,
            },
            tag::I8..=tag::I128 => ValueToken::Signed {
                value: from_zigzag(self.read_number()?),
                tag,
            },
            tag::F32 => ValueToken::F32(f32::from_le_bytes(self.read_array()?)),
            tag::F64 => ValueToken::F64(f64::from_le_bytes(self.read_array()?)),
            tag::CHAR => ValueToken::Char(self.read_char()?),
            tag::STR => ValueToken::Str(self.read_str()?),
            tag::BYTES => ValueToken::Bytes(self.read_bytes()?),
            tag::BYTE_LIST => ValueToken::ByteList(self.read_bytes()?),
            tag::SEQ => ValueToken::Seq(self.read_count()?),
            tag::MAP => ValueToken::Map(self.read_count()?),
            tag::STRUCT => ValueToken::Struct {
                count: self.read_count()?,
                has_skips: false,
            },
            tag::STRUCT_WITH_SKIPS => ValueToken::Struct {
                count: self.read_count()?,
                has_skips: true,
            },
            tag::UNIT_VARIANT | tag::VARIANT => {
                let index = narrow(self.read_number()?)?;
                ValueToken::Variant {
                    index,
                    name: self.read_str()?,
                    has_value: tag == tag::VARIANT,
                }
            }
            _ => return Err(damaged_error()),
        })
    }

    /// Reads the name of a field. Returns `None` for a field that `skip_serializing_if` has left
    /// out, which has no value.
    pub(super) fn read_field_name(&mut self) -> Result<Option<&'de str>> {
        let name = self.read_str()?;
        if self.skip_placeholder() {
            return Ok(None);
        }
        Ok(Some(name))
    }

    /// Passes over what stands for the value of a field that was left out, if that comes next.
    pub(super) fn skip_placeholder(&mut self) -> bool {
        let [tag::SKIPPED, rest @ ..] = self.unread else {
            return false;
        };
        self.unread = rest;
        true
    }

    /// Whether the next field is the one that `#[serde(tag)]` adds to the struct `name`. The value
    /// of that field is the name of the struct. This method reads from a copy of the cursor.
    pub(super) fn is_tag_of(mut self, name: &str) -> bool {
        let Ok(Some(_field_name)) = self.read_field_name() else {
            return false;
        };
        self.read_token()
            .is_ok_and(|value| value == ValueToken::Str(name))
    }

    /// Whether JSON would write the next value as `null`: it is `None` or `()`, inside any number
    /// of `Some`s.
    pub(super) fn is_null(&self) -> bool {
        let mut rest = self.unread;
        while let [tag::SOME, inner @ ..] = rest {
            rest = inner;
        }
        matches!(rest, [tag::NONE | tag::UNIT, ..])
    }

    fn read_char(&mut self) -> Result<char> {
        let code_point = narrow(self.read_number()?)?;
        char::from_u32(code_point).ok_or_else(damaged_error)
    }

    /// Reads a number in LEB128. Each byte holds seven bits, the lowest ones first, and its high
    /// bit says that another byte follows.
    fn read_number(&mut self) -> Result<u128> {
        let mut number = 0;
        let mut shift = 0;
        while shift < u128::BITS
            && let &[byte, ref rest @ ..] = self.unread
        {
            self.unread = rest;
            number |= u128::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
            shift += 7;
        }
        Err(damaged_error())
    }

    /// Reads the number of items in a collection. Each item takes at least one byte, so a count
    /// beyond the unread bytes is damaged. Refusing it prevents a large allocation.
    fn read_count(&mut self) -> Result<usize> {
        let count = u32::from_le_bytes(self.read_array()?) as usize;
        if count <= self.unread.len() {
            Ok(count)
        } else {
            Err(damaged_error())
        }
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let Some((array, rest)) = self.unread.split_first_chunk() else {
            return Err(damaged_error());
        };
        self.unread = rest;
        Ok(*array)
    }

    fn read_bytes(&mut self) -> Result<&'de [u8]> {
        match self.read_number() {
            Ok(length) if length <= self.unread.len() as u128 => {
                let (bytes, rest) = self.unread.split_at(length as usize);
                self.unread = rest;
                Ok(bytes)
            }
            _ => Err(damaged_error()),
        }
    }

    pub(super) fn read_str(&mut self) -> Result<&'de str> {
        std::str::from_utf8(self.read_bytes()?).map_err(|_| damaged_error())
    }
}

/// Maps 0, -1, 1, -2 to 0, 1, 2, 3, so that a small negative number is short.
pub(super) fn to_zigzag(value: i128) -> u128 {
    ((value << 1) ^ (value >> 127)) as u128
}

/// The inverse of [`to_zigzag`].
fn from_zigzag(number: u128) -> i128 {
    let half = (number >> 1) as i128;
    let is_negative = number & 1 == 1;
    if is_negative { -half - 1 } else { half }
}

/// Converts a number to the type that it was written as.
pub(super) fn narrow<T: TryFrom<N>, N>(number: N) -> Result<T> {
    T::try_from(number).map_err(|_| damaged_error())
}

pub(super) fn damaged_error() -> ValueError {
    ValueError::new("the encoded value is damaged")
}
