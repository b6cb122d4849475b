//! Reads encoded terms token by token, without copying.
//!
//! Every length in a token is checked against the remaining input, so a caller can safely allocate
//! for that length.

use std::borrow::Cow;

use super::tag;

/// The maximum nesting depth of a term. Once a term has been checked against this limit, recursive
/// code needs no further depth check.
pub(super) const DEPTH: usize = 512;

/// The maximum nesting depth of a term that is deserialized into a Rust value. In an unoptimised
/// build, each level needs several KiB of stack.
pub(super) const DEPTH_OF_VALUES: usize = 128;

/// The longest name of an atom, in characters.
pub(super) const LONGEST_ATOM: usize = 255;

/// The reason why some bytes cannot be decoded as a term.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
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
        "the term contains an atom that is not UTF-8, or has more than {LONGEST_ATOM} characters"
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
    fn parts(&self) -> usize {
        match self {
            Self::List(items) => items + 1,
            Self::Tuple(items) | Self::Record { fields: items, .. } => *items,
            Self::Map(pairs) => pairs * 2,
            _ => 0,
        }
    }
}

/// A cursor over encoded terms. It holds the bytes that have not been read yet.
#[derive(Clone, Debug)]
pub struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `bytes`, which must not begin with the version byte.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Creates a reader after checking that `bytes` is exactly one term, nested at most `depth`
    /// levels deep.
    pub(super) fn whole(bytes: &'a [u8], depth: usize) -> Result<Self, Problem> {
        let mut reader = Self::new(bytes);
        reader.check_depth(depth)?;
        reader.end()?;
        Ok(Self::new(bytes))
    }

    /// Returns the bytes that have not been read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.0
    }

    /// Fails if bytes are left.
    pub fn end(&self) -> Result<(), Problem> {
        if self.0.is_empty() {
            Ok(())
        } else {
            Err(Problem::Rest(self.0.len()))
        }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Problem> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(Problem::Short)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Problem> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(Problem::Short)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn u8(&mut self) -> Result<u8, Problem> {
        self.array().map(|[byte]| byte)
    }

    fn u16(&mut self) -> Result<usize, Problem> {
        self.array().map(|bytes| u16::from_be_bytes(bytes).into())
    }

    fn u32(&mut self) -> Result<u32, Problem> {
        self.array().map(u32::from_be_bytes)
    }

    fn length(&mut self) -> Result<usize, Problem> {
        Ok(self.u32()? as usize)
    }

    /// Checks that the remaining input is long enough for `parts` elements of at least `each`
    /// bytes. Returns `parts`.
    fn count(&self, parts: usize, each: usize) -> Result<usize, Problem> {
        if parts.saturating_mul(each) <= self.0.len() {
            Ok(parts)
        } else {
            Err(Problem::Short)
        }
    }

    /// Reads an atom, and returns its name. Fails for any other term.
    pub fn atom(&mut self) -> Result<Cow<'a, str>, Problem> {
        let tag = self.u8()?;
        let length = match tag {
            tag::SMALL_ATOM_UTF8 | tag::SMALL_ATOM => self.u8()?.into(),
            tag::ATOM_UTF8 | tag::ATOM => self.u16()?,
            _ => return Err(Problem::Other("an atom")),
        };
        let name = self.take(length)?;
        let name = match tag {
            // In Latin-1, each byte is the code point of its character.
            tag::SMALL_ATOM | tag::ATOM if !name.is_ascii() => {
                name.iter().map(|byte| char::from(*byte)).collect()
            }
            _ => Cow::Borrowed(std::str::from_utf8(name).map_err(|_| Problem::Atom)?),
        };
        let is_long = name.len() > LONGEST_ATOM && name.chars().nth(LONGEST_ATOM).is_some();
        if is_long {
            Err(Problem::Atom)
        } else {
            Ok(name)
        }
    }

    /// Reads the next token.
    #[expect(
        clippy::should_implement_trait,
        reason = "the end of the input is an error here, unlike in an iterator"
    )]
    pub fn next(&mut self) -> Result<Token<'a>, Problem> {
        let all = self.0;
        let tag = self.u8()?;
        Ok(match tag {
            tag::SMALL_INTEGER => Token::Integer(self.u8()?.into()),
            tag::INTEGER => Token::Integer(i32::from_be_bytes(self.array()?).into()),
            tag::SMALL_BIG | tag::LARGE_BIG => {
                let length = if tag == tag::SMALL_BIG {
                    self.u8()?.into()
                } else {
                    self.length()?
                };
                let is_negative = self.u8()? != 0;
                big(is_negative, self.take(length)?)
            }
            tag::NEW_FLOAT => Token::Float(finite(f64::from_be_bytes(self.array()?))?),
            tag::FLOAT => {
                let text = self.take(31)?;
                let text = text.split(|byte| *byte == 0).next().unwrap_or_default();
                let float = std::str::from_utf8(text)
                    .ok()
                    .and_then(|text| text.trim().parse().ok());
                Token::Float(finite(float.ok_or(Problem::Float)?)?)
            }
            tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::SMALL_ATOM | tag::ATOM => {
                self.0 = all;
                Token::Atom(self.atom()?)
            }
            tag::BINARY => {
                let length = self.length()?;
                Token::Binary(self.take(length)?)
            }
            tag::BIT_BINARY => {
                let length = self.length()?;
                let bits = self.u8()?;
                match (self.take(length)?, bits) {
                    (bytes @ [], 0) | (bytes @ [_, ..], 8) => Token::Binary(bytes),
                    (bytes @ [_, ..], 1..8) => Token::Bits(bytes, bits),
                    _ => return Err(Problem::Bits),
                }
            }
            tag::NIL => Token::Nil,
            tag::STRING => {
                let length = self.u16()?;
                Token::Text(self.take(length)?)
            }
            tag::LIST => {
                let items = self.length()?;
                Token::List(self.count(items, 1)?)
            }
            tag::SMALL_TUPLE => {
                let items = self.u8()?.into();
                Token::Tuple(self.count(items, 1)?)
            }
            tag::LARGE_TUPLE => {
                let items = self.length()?;
                Token::Tuple(self.count(items, 1)?)
            }
            tag::MAP => {
                let pairs = self.length()?;
                Token::Map(self.count(pairs, 2)?)
            }
            tag::RECORD => {
                let (fields, is_exported, names) = (self.length()?, self.u8()? & 1 == 1, self.0);
                for _ in 0..self.count(fields, 3)? + 2 {
                    self.atom()?;
                }
                Token::Record {
                    fields,
                    is_exported,
                    names: &names[..names.len() - self.0.len()],
                }
            }
            tag::PID | tag::NEW_PID => Token::Pid {
                node: self.atom()?,
                id: self.u32()?,
                serial: self.u32()?,
                creation: self.creation(tag == tag::NEW_PID)?,
            },
            tag::PORT | tag::NEW_PORT | tag::V4_PORT => {
                let node = self.atom()?;
                let id = if tag == tag::V4_PORT {
                    u64::from_be_bytes(self.array()?)
                } else {
                    u64::from(self.u32()?)
                };
                Token::Port {
                    node,
                    id,
                    creation: self.creation(tag != tag::PORT)?,
                }
            }
            tag::REFERENCE => {
                let (node, numbers) = (self.atom()?, self.take(4)?);
                Token::Reference {
                    node,
                    creation: self.creation(false)?,
                    numbers,
                }
            }
            tag::NEW_REFERENCE | tag::NEWER_REFERENCE => {
                let count = self.u16()?;
                let node = self.atom()?;
                let creation = self.creation(tag == tag::NEWER_REFERENCE)?;
                Token::Reference {
                    node,
                    creation,
                    numbers: self.take(count * 4)?,
                }
            }
            tag::EXPORT => {
                let (_module, _function) = (self.atom()?, self.atom()?);
                let tag::SMALL_INTEGER = self.u8()? else {
                    return Err(Problem::Other("a function"));
                };
                let _arity = self.u8()?;
                Token::Function(&all[..all.len() - self.0.len()])
            }
            tag::NEW_FUNCTION => {
                // The length includes the four bytes of the length field itself.
                let length = self.length()?.checked_sub(4).ok_or(Problem::Short)?;
                self.take(length)?;
                Token::Function(&all[..all.len() - self.0.len()])
            }
            other => return Err(Problem::Tag(other)),
        })
    }

    /// Reads the next token if it is an integer of at most 32 bits. This is much faster than
    /// [`Reader::next`], which matters for long lists of integers.
    pub(super) fn small_integer(&mut self) -> Option<i64> {
        match self.0 {
            [tag::SMALL_INTEGER, byte, rest @ ..] => {
                self.0 = rest;
                Some((*byte).into())
            }
            [tag::INTEGER, one, two, three, four, rest @ ..] => {
                self.0 = rest;
                Some(i32::from_be_bytes([*one, *two, *three, *four]).into())
            }
            _ => None,
        }
    }

    /// The characters of the next term, if it is an atom, a binary or a string.
    pub(super) fn text(&mut self) -> Result<Option<Cow<'a, str>>, Problem> {
        Ok(match self.next()? {
            Token::Atom(text) => Some(text),
            Token::Binary(bytes) => std::str::from_utf8(bytes).ok().map(Cow::Borrowed),
            Token::Text(bytes) => Some(bytes.iter().map(|byte| char::from(*byte)).collect()),
            Token::Nil => Some(Cow::Borrowed("")),
            Token::List(items) => {
                let mut text = String::new();
                for _ in 0..items {
                    let char = self
                        .small_integer()
                        .and_then(|char| u32::try_from(char).ok())
                        .and_then(char::from_u32);
                    let Some(char) = char else { return Ok(None) };
                    text.push(char);
                }
                (self.next()? == Token::Nil).then_some(Cow::Owned(text))
            }
            _ => None,
        })
    }

    fn creation(&mut self, is_long: bool) -> Result<u32, Problem> {
        if is_long {
            self.u32()
        } else {
            self.u8().map(u32::from)
        }
    }

    /// Skips one whole term of any depth, and returns its bytes.
    pub fn skip(&mut self) -> Result<&'a [u8], Problem> {
        let all = self.0;
        let mut left = 1;
        while left > 0 {
            left -= 1;
            if self.small_integer().is_none() {
                left += self.next()?.parts();
            }
        }
        Ok(&all[..all.len() - self.0.len()])
    }

    /// Searches the maps in the remaining terms for a duplicate key, and returns the first one
    /// found.
    pub(super) fn repeated_key(mut self) -> Result<Option<&'a [u8]>, Problem> {
        let mut keys = Vec::new();
        while !self.0.is_empty() {
            if self.small_integer().is_none()
                && let Token::Map(pairs @ 2..) = self.next()?
            {
                let mut map = self.clone();
                keys.clear();
                for _ in 0..pairs {
                    keys.push(map.skip()?);
                    map.skip()?;
                }
                keys.sort_unstable();
                if let Some(pair) = keys.windows(2).find(|pair| pair[0] == pair[1]) {
                    return Ok(Some(pair[0]));
                }
            }
        }
        Ok(None)
    }

    fn check_depth(&mut self, depth: usize) -> Result<(), Problem> {
        let mut open = vec![self.next()?.parts()];
        while let Some(left) = open.last_mut() {
            if *left == 0 {
                open.pop();
                continue;
            }
            *left -= 1;
            if self.small_integer().is_some() {
                continue;
            }
            let parts = self.next()?.parts();
            if parts > 0 {
                if open.len() >= depth {
                    return Err(Problem::Deep(depth));
                }
                open.push(parts);
            }
        }
        Ok(())
    }

    /// Reads the header of a tuple, and returns the number of items. Fails for any other term.
    pub fn tuple(&mut self) -> Result<usize, Problem> {
        match self.next()? {
            Token::Tuple(items) => Ok(items),
            _ => Err(Problem::Other("a tuple")),
        }
    }

    /// Reads an integer that fits in a `u64`. Fails for any other term.
    pub fn unsigned(&mut self) -> Result<u64, Problem> {
        let number = match self.next()? {
            Token::Integer(number) => u64::try_from(number).ok(),
            Token::Big {
                is_negative: false,
                digits,
            } => magnitude(digits).and_then(|number| number.try_into().ok()),
            _ => None,
        };
        number.ok_or(Problem::Other("a number of 64 bits"))
    }
}

fn finite(float: f64) -> Result<f64, Problem> {
    if float.is_finite() {
        Ok(float)
    } else {
        Err(Problem::Float)
    }
}

/// Returns the token for a big integer: `Token::Integer` if the value fits in an `i64`, and
/// `Token::Big` otherwise.
fn big(is_negative: bool, digits: &[u8]) -> Token<'_> {
    let used = digits
        .iter()
        .rposition(|digit| *digit != 0)
        .map_or(0, |last| last + 1);
    let digits = &digits[..used];
    match magnitude(digits)
        .and_then(|magnitude| signed(is_negative, magnitude))
        .map(i64::try_from)
    {
        Some(Ok(small)) => Token::Integer(small),
        _ => Token::Big {
            is_negative,
            digits,
        },
    }
}

/// Converts little-endian `digits` to a `u128`. Returns `None` if there are more than 16 of them.
pub(super) fn magnitude(digits: &[u8]) -> Option<u128> {
    let mut bytes = [0; 16];
    bytes.get_mut(..digits.len())?.copy_from_slice(digits);
    Some(u128::from_le_bytes(bytes))
}

pub(super) fn signed(is_negative: bool, magnitude: u128) -> Option<i128> {
    if is_negative {
        0_i128.checked_sub_unsigned(magnitude)
    } else {
        magnitude.try_into().ok()
    }
}
