//! Reads encoded terms token by token, without copying.
//!
//! A token is a whole term if that term has no parts, and otherwise only its header. So `{ok, [7]}`
//! is read as:
//!
//! ```text
//! Tuple(2)   Atom("ok")   List(1)   Integer(7)   Nil
//! ```
//!
//! Every length in a token is checked against the remaining input, so a caller can safely allocate
//! for that length.

use std::borrow::Cow;

use super::{big_integer, tag};

/// The maximum nesting depth of a term. Once a term has been checked against this limit, recursive
/// code needs no further depth check.
pub(super) const MAX_TERM_DEPTH: usize = 512;

/// The maximum nesting depth of a term that is deserialized into a Rust value. In an unoptimised
/// build, each level needs several KiB of stack.
pub(super) const MAX_VALUE_DEPTH: usize = 128;

/// The longest name of an atom, in characters.
pub(super) const MAX_ATOM_LENGTH: usize = 255;

/// The size of a float in the old format, which is decimal text that is padded with zero bytes.
const TEXT_FLOAT_SIZE: usize = 31;

/// The size of each number of a reference.
const REFERENCE_NUMBER_SIZE: usize = 4;

/// The reason why some bytes cannot be decoded as a term.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is truncated.
    #[error("the input ends in the middle of a term")]
    Short,
    /// This byte is not the tag of any supported term.
    #[error("no term begins with the byte {0}")]
    Tag(u8),
    /// The nesting depth exceeds this limit.
    #[error("the term is nested more than {0} levels deep")]
    Deep(usize),
    /// An atom is too long, or is not valid UTF-8.
    #[error(
        "the term contains an atom that is not UTF-8, or has more than {MAX_ATOM_LENGTH} characters"
    )]
    Atom,
    /// A float is malformed or not finite.
    #[error("the term contains a float that is not a number")]
    Float,
    /// The bit count of a bitstring does not fit its bytes.
    #[error("the term contains a binary with a wrong number of bits")]
    Bits,
    /// This many extra bytes follow the end of the term.
    #[error("there are {0} trailing bytes after the term")]
    Rest(usize),
    /// The term is not of the expected kind. The text names the expected kind, such as "a tuple".
    #[error("the term is not {0}")]
    Other(&'static str),
}

/// The header of a term. If the term has nested parts, they follow as further tokens.
#[derive(Debug, PartialEq)]
pub enum Token<'a> {
    /// An atom, as its name.
    Atom(Cow<'a, str>),
    /// An integer that fits in an `i64`.
    Integer(i64),
    /// An integer that does not fit in an `i64`.
    Big {
        /// Whether the integer is negative.
        is_negative: bool,
        /// The absolute value, as little-endian bytes.
        digits: &'a [u8],
    },
    /// A finite float.
    Float(f64),
    /// A binary.
    Binary(&'a [u8]),
    /// A bitstring: its bytes, and the number of bits used in the last byte.
    Bits(&'a [u8], u8),
    /// An Erlang string: a list of small integers, stored as one byte each.
    Text(&'a [u8]),
    /// The empty list.
    Nil,
    /// A list with this many items. The items follow, and then the tail, which is `Nil` for a
    /// proper list.
    List(usize),
    /// A tuple with this many items. The items follow.
    Tuple(usize),
    /// A map with this many pairs. Each key follows together with its value.
    Map(usize),
    /// A native record. The values of its fields follow.
    Record {
        /// The number of fields.
        fields: usize,
        /// Whether other modules may use the record.
        is_exported: bool,
        /// The encoded atoms that name the module, the record, and each field.
        names: &'a [u8],
    },
    /// A process identifier.
    Pid {
        /// The node on which the process runs.
        node: Cow<'a, str>,
        /// The number of the process on its node.
        id: u32,
        /// The second part of the process number, which extends `id`.
        serial: u32,
        /// The creation number of the node, which changes each time the node starts.
        creation: u32,
    },
    /// A port identifier.
    Port {
        /// The node that owns the port.
        node: Cow<'a, str>,
        /// The number of the port on its node.
        id: u64,
        /// The creation number of the node.
        creation: u32,
    },
    /// A reference.
    Reference {
        /// The node that created the reference.
        node: Cow<'a, str>,
        /// The creation number of the node.
        creation: u32,
        /// The 32-bit numbers of the reference in order, each big-endian.
        numbers: &'a [u8],
    },
    /// A function, as its complete encoding.
    Function(&'a [u8]),
}

impl Token<'_> {
    /// Returns the number of terms that follow this token as its direct parts.
    fn part_count(&self) -> usize {
        match self {
            // The tail follows the items.
            Self::List(items) => items + 1,
            Self::Tuple(items) | Self::Record { fields: items, .. } => *items,
            Self::Map(pairs) => pairs * 2,
            _ => 0,
        }
    }
}

/// A cursor over encoded terms.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    unread: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `bytes`, which must not begin with the version byte.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { unread: bytes }
    }

    /// Creates a reader after checking that `bytes` is exactly one term, nested at most
    /// `max_depth` levels deep.
    pub(super) fn validated(bytes: &'a [u8], max_depth: usize) -> Result<Self, DecodeError> {
        let mut reader = Self::new(bytes);
        reader.skip_with_depth_limit(max_depth)?;
        reader.end()?;
        Ok(Self::new(bytes))
    }

    /// Returns the bytes that have not been read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.unread
    }

    /// Fails if bytes are left.
    pub fn end(&self) -> Result<(), DecodeError> {
        if self.unread.is_empty() {
            Ok(())
        } else {
            Err(DecodeError::Rest(self.unread.len()))
        }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self
            .unread
            .split_at_checked(length)
            .ok_or(DecodeError::Short)?;
        self.unread = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (taken, rest) = self.unread.split_first_chunk().ok_or(DecodeError::Short)?;
        self.unread = rest;
        Ok(*taken)
    }

    fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array().map(|[byte]| byte)
    }

    fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_be_bytes)
    }

    fn u8_length(&mut self) -> Result<usize, DecodeError> {
        self.u8().map(usize::from)
    }

    fn u16_length(&mut self) -> Result<usize, DecodeError> {
        self.array().map(|bytes| u16::from_be_bytes(bytes).into())
    }

    fn u32_length(&mut self) -> Result<usize, DecodeError> {
        Ok(self.u32()? as usize)
    }

    /// Checks that the remaining input is long enough for `count` elements of at least `min_size`
    /// bytes each.
    fn check_room(&self, count: usize, min_size: usize) -> Result<(), DecodeError> {
        if count.saturating_mul(min_size) <= self.unread.len() {
            Ok(())
        } else {
            Err(DecodeError::Short)
        }
    }

    /// Returns the bytes that have been read since `start` was the rest of the input.
    fn bytes_since(&self, start: &'a [u8]) -> &'a [u8] {
        &start[..start.len() - self.unread.len()]
    }

    /// Reads an atom, and returns its name. Fails for any other term.
    pub fn atom(&mut self) -> Result<Cow<'a, str>, DecodeError> {
        let tag = self.u8()?;
        let length = match tag {
            tag::SMALL_ATOM_UTF8 | tag::SMALL_ATOM => self.u8_length()?,
            tag::ATOM_UTF8 | tag::ATOM => self.u16_length()?,
            _ => return Err(DecodeError::Other("an atom")),
        };
        let name = self.take(length)?;
        let name = match tag {
            // In Latin-1, each byte is the code point of its character.
            tag::SMALL_ATOM | tag::ATOM if !name.is_ascii() => {
                name.iter().map(|byte| char::from(*byte)).collect()
            }
            _ => Cow::Borrowed(std::str::from_utf8(name).map_err(|_| DecodeError::Atom)?),
        };

        // A name has no more characters than bytes, so most names need not be counted.
        let is_too_long =
            name.len() > MAX_ATOM_LENGTH && name.chars().nth(MAX_ATOM_LENGTH).is_some();
        if is_too_long {
            Err(DecodeError::Atom)
        } else {
            Ok(name)
        }
    }

    /// Reads the next token.
    #[expect(
        clippy::should_implement_trait,
        reason = "the end of the input is an error here, unlike in an iterator"
    )]
    pub fn next(&mut self) -> Result<Token<'a>, DecodeError> {
        let start = self.unread;
        let tag = self.u8()?;

        let token = match tag {
            tag::SMALL_INTEGER => Token::Integer(self.u8()?.into()),
            tag::INTEGER => Token::Integer(i32::from_be_bytes(self.array()?).into()),
            tag::SMALL_BIG => {
                let length = self.u8_length()?;
                self.read_big_integer(length)?
            }
            tag::LARGE_BIG => {
                let length = self.u32_length()?;
                self.read_big_integer(length)?
            }
            tag::NEW_FLOAT => float_token(f64::from_be_bytes(self.array()?))?,
            tag::FLOAT => float_token(self.read_text_float()?)?,
            tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::SMALL_ATOM | tag::ATOM => {
                // `atom` reads the tag again.
                self.unread = start;
                Token::Atom(self.atom()?)
            }
            tag::BINARY => {
                let length = self.u32_length()?;
                Token::Binary(self.take(length)?)
            }
            tag::BIT_BINARY => self.read_bitstring()?,
            tag::NIL => Token::Nil,
            tag::STRING => {
                let length = self.u16_length()?;
                Token::Text(self.take(length)?)
            }
            tag::LIST => {
                let items = self.u32_length()?;
                self.check_room(items, 1)?;
                Token::List(items)
            }
            tag::SMALL_TUPLE => {
                let items = self.u8_length()?;
                self.check_room(items, 1)?;
                Token::Tuple(items)
            }
            tag::LARGE_TUPLE => {
                let items = self.u32_length()?;
                self.check_room(items, 1)?;
                Token::Tuple(items)
            }
            tag::MAP => {
                let pairs = self.u32_length()?;
                self.check_room(pairs, 2)?;
                Token::Map(pairs)
            }
            tag::RECORD => self.read_record_header()?,
            tag::PID | tag::NEW_PID => Token::Pid {
                node: self.atom()?,
                id: self.u32()?,
                serial: self.u32()?,
                creation: self.read_creation(tag)?,
            },
            tag::PORT | tag::NEW_PORT => Token::Port {
                node: self.atom()?,
                id: self.u32()?.into(),
                creation: self.read_creation(tag)?,
            },
            tag::V4_PORT => Token::Port {
                node: self.atom()?,
                id: u64::from_be_bytes(self.array()?),
                creation: self.read_creation(tag)?,
            },
            tag::REFERENCE => Token::Reference {
                node: self.atom()?,
                numbers: self.take(REFERENCE_NUMBER_SIZE)?,
                creation: self.read_creation(tag)?,
            },
            tag::NEW_REFERENCE | tag::NEWER_REFERENCE => {
                let count = self.u16_length()?;
                Token::Reference {
                    node: self.atom()?,
                    creation: self.read_creation(tag)?,
                    numbers: self.take(count * REFERENCE_NUMBER_SIZE)?,
                }
            }
            tag::EXPORT => {
                self.skip_exported_function()?;
                Token::Function(self.bytes_since(start))
            }
            tag::NEW_FUNCTION => {
                // The length includes the four bytes of the length field itself.
                let length = self
                    .u32_length()?
                    .checked_sub(4)
                    .ok_or(DecodeError::Short)?;
                self.take(length)?;
                Token::Function(self.bytes_since(start))
            }
            other => return Err(DecodeError::Tag(other)),
        };
        Ok(token)
    }

    /// Reads the sign and the digits of a big integer. Returns `Token::Integer` if the value fits
    /// in an `i64`, and `Token::Big` otherwise.
    fn read_big_integer(&mut self, digit_count: usize) -> Result<Token<'a>, DecodeError> {
        let is_negative = self.u8()? != 0;
        let digits = big_integer::significant_digits(self.take(digit_count)?);

        if let Some(number) = big_integer::to_i128(is_negative, digits)
            && let Ok(number) = i64::try_from(number)
        {
            return Ok(Token::Integer(number));
        }
        Ok(Token::Big {
            is_negative,
            digits,
        })
    }

    fn read_text_float(&mut self) -> Result<f64, DecodeError> {
        let padded = self.take(TEXT_FLOAT_SIZE)?;
        let text = padded.split(|byte| *byte == 0).next().unwrap_or_default();
        let text = std::str::from_utf8(text).map_err(|_| DecodeError::Float)?;
        text.trim().parse().map_err(|_| DecodeError::Float)
    }

    /// Reads a bitstring. Returns `Token::Binary` if it consists of whole bytes.
    fn read_bitstring(&mut self) -> Result<Token<'a>, DecodeError> {
        let length = self.u32_length()?;
        let bits_in_last_byte = self.u8()?;
        let bytes = self.take(length)?;

        match bits_in_last_byte {
            0 if bytes.is_empty() => Ok(Token::Binary(bytes)),
            8 if !bytes.is_empty() => Ok(Token::Binary(bytes)),
            1..8 if !bytes.is_empty() => Ok(Token::Bits(bytes, bits_in_last_byte)),
            _ => Err(DecodeError::Bits),
        }
    }

    /// Reads a native record up to the value of its first field.
    fn read_record_header(&mut self) -> Result<Token<'a>, DecodeError> {
        let fields = self.u32_length()?;
        let flags = self.u8()?;
        // A field needs at least two bytes for its name, and one for its value.
        self.check_room(fields, 3)?;

        let names_start = self.unread;
        let _module = self.atom()?;
        let _record = self.atom()?;
        for _ in 0..fields {
            self.atom()?;
        }

        Ok(Token::Record {
            fields,
            is_exported: flags & 1 == 1,
            names: self.bytes_since(names_start),
        })
    }

    /// Reads the creation number of a node. The oldest formats have only one byte for it.
    fn read_creation(&mut self, tag: u8) -> Result<u32, DecodeError> {
        match tag {
            tag::PID | tag::PORT | tag::REFERENCE | tag::NEW_REFERENCE => self.u8().map(u32::from),
            _ => self.u32(),
        }
    }

    fn skip_exported_function(&mut self) -> Result<(), DecodeError> {
        let _module = self.atom()?;
        let _function = self.atom()?;

        let arity_tag = self.u8()?;
        if arity_tag != tag::SMALL_INTEGER {
            return Err(DecodeError::Other("a function"));
        }
        let _arity = self.u8()?;
        Ok(())
    }

    /// Reads the next token if it is an integer of at most 32 bits. This is much faster than
    /// [`Reader::next`], which matters for long lists of integers.
    pub(super) fn take_small_integer(&mut self) -> Option<i64> {
        match self.unread {
            [tag::SMALL_INTEGER, byte, rest @ ..] => {
                self.unread = rest;
                Some((*byte).into())
            }
            [tag::INTEGER, one, two, three, four, rest @ ..] => {
                self.unread = rest;
                Some(i32::from_be_bytes([*one, *two, *three, *four]).into())
            }
            _ => None,
        }
    }

    /// Reads the characters of the next term, if it is an atom, a UTF-8 binary or a string.
    /// Otherwise returns `None`, and may leave the reader in the middle of that term.
    pub(super) fn text(&mut self) -> Result<Option<Cow<'a, str>>, DecodeError> {
        Ok(match self.next()? {
            Token::Atom(text) => Some(text),
            Token::Binary(bytes) => std::str::from_utf8(bytes).ok().map(Cow::Borrowed),
            Token::Text(bytes) => Some(bytes.iter().map(|byte| char::from(*byte)).collect()),
            Token::Nil => Some(Cow::Borrowed("")),
            Token::List(items) => self.read_list_of_characters(items)?.map(Cow::Owned),
            _ => None,
        })
    }

    /// Reads the items and the tail of a list. Returns `None` unless it is a proper list of
    /// characters.
    fn read_list_of_characters(&mut self, items: usize) -> Result<Option<String>, DecodeError> {
        let mut text = String::new();
        for _ in 0..items {
            match self.take_small_integer().and_then(char_from_code) {
                Some(char) => text.push(char),
                None => return Ok(None),
            }
        }

        let tail = self.next()?;
        Ok((tail == Token::Nil).then_some(text))
    }

    /// Skips one whole term of any depth, and returns its bytes.
    pub fn skip(&mut self) -> Result<&'a [u8], DecodeError> {
        let start = self.unread;
        let mut unread_terms = 1;
        while unread_terms > 0 {
            unread_terms -= 1;
            unread_terms += self.skip_token()?;
        }
        Ok(self.bytes_since(start))
    }

    /// Skips one token, and returns the number of its parts.
    fn skip_token(&mut self) -> Result<usize, DecodeError> {
        match self.take_small_integer() {
            Some(_) => Ok(0),
            None => Ok(self.next()?.part_count()),
        }
    }

    /// Skips one whole term. Fails if it is nested more than `max_depth` levels deep.
    fn skip_with_depth_limit(&mut self, max_depth: usize) -> Result<(), DecodeError> {
        // For each container that has begun, outermost first: the number of its unread parts.
        let mut open_containers = vec![self.next()?.part_count()];

        while let Some(unread_parts) = open_containers.last_mut() {
            if *unread_parts == 0 {
                open_containers.pop();
                continue;
            }
            *unread_parts -= 1;

            let parts = self.skip_token()?;
            if parts > 0 {
                if open_containers.len() >= max_depth {
                    return Err(DecodeError::Deep(max_depth));
                }
                open_containers.push(parts);
            }
        }
        Ok(())
    }

    /// Searches the maps in the remaining terms for a duplicate key, and returns the first one
    /// found. Keys are compared by their encoding.
    pub(super) fn find_duplicate_key(mut self) -> Result<Option<&'a [u8]>, DecodeError> {
        let mut keys = Vec::new();
        while !self.unread.is_empty() {
            let integer = self.take_small_integer();
            if integer.is_some() {
                continue;
            }
            let Token::Map(pairs @ 2..) = self.next()? else {
                continue;
            };

            // Collect the keys with a second reader, so that this one goes on into nested maps.
            let mut map = self.clone();
            keys.clear();
            for _ in 0..pairs {
                keys.push(map.skip()?);
                let _value = map.skip()?;
            }

            keys.sort_unstable();
            if let Some(equal) = keys.windows(2).find(|pair| pair[0] == pair[1]) {
                return Ok(Some(equal[0]));
            }
        }
        Ok(None)
    }

    /// Reads the header of a tuple, and returns the number of items. Fails for any other term.
    pub fn tuple(&mut self) -> Result<usize, DecodeError> {
        match self.next()? {
            Token::Tuple(items) => Ok(items),
            _ => Err(DecodeError::Other("a tuple")),
        }
    }

    /// Reads an integer that fits in a `u64`. Fails for any other term.
    pub fn unsigned(&mut self) -> Result<u64, DecodeError> {
        let number = match self.next()? {
            Token::Integer(number) => u64::try_from(number).ok(),
            Token::Big {
                is_negative: false,
                digits,
            } => big_integer::to_u128(digits).and_then(|number| number.try_into().ok()),
            _ => None,
        };
        number.ok_or(DecodeError::Other("a number of 64 bits"))
    }
}

/// Fails unless the float is finite, because Erlang has no other floats.
fn float_token(float: f64) -> Result<Token<'static>, DecodeError> {
    if float.is_finite() {
        Ok(Token::Float(float))
    } else {
        Err(DecodeError::Float)
    }
}

/// Returns the character that an Erlang integer stands for, if it is a valid code point.
pub(super) fn char_from_code(code: i64) -> Option<char> {
    char::from_u32(u32::try_from(code).ok()?)
}
