//! The Rust types that represent Erlang terms, and their conversion to and from bytes.

use std::borrow::Cow;
use std::fmt;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::mapping::TERM;
use super::reader::{DecodeError, MAX_TERM_DEPTH, Reader, Token};
use super::writer;

/// An atom: the name of a constant, such as `ok`.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::Atom;
/// assert_eq!(Atom::new("badarg").as_str(), "badarg");
/// assert_eq!(Atom::new("Not plain").to_string(), "'Not plain'");
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename = "peer::erlang::Atom")]
pub struct Atom(Cow<'static, str>);

impl Atom {
    /// Creates the atom with this name. If the name has more than 255 characters, any call or
    /// message that contains the atom fails.
    pub fn new(name: impl Into<Cow<'static, str>>) -> Self {
        Self(name.into())
    }

    /// Creates an atom in a constant expression.
    #[doc(hidden)]
    pub const fn constant(name: &'static str) -> Self {
        Self(Cow::Borrowed(name))
    }

    /// The name, without quotes.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl PartialEq<str> for Atom {
    fn eq(&self, name: &str) -> bool {
        self.0 == name
    }
}

impl PartialEq<&str> for Atom {
    fn eq(&self, name: &&str) -> bool {
        self.0 == *name
    }
}

/// Text that is encoded as an Erlang string, which is a list of characters. Use it for functions
/// that expect such a string, because a plain `String` is encoded as a binary.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{Charlist, Term};
/// let arguments = Term::new(&("a binary", Charlist::new("a list")))?;
/// assert_eq!(arguments.to_string(), r#"{<<"a binary">>,"a list"}"#);
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename = "peer::erlang::Charlist")]
pub struct Charlist(String);

impl Charlist {
    /// Creates a charlist from `text`.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A wrapper for values that are sent to Elixir: each `None` inside is encoded as `nil` instead of
/// `undefined`.
///
/// Needs the feature `erlang`.
///
/// `Erlang::none_as_nil` does this for everything that a test sends to a peer.
///
/// ```
/// use peer::erlang::{NoneAsNil, Term};
/// let stock = [Some(3), None];
/// assert_eq!(
///     Term::new(&(NoneAsNil(stock), stock))?.to_string(),
///     "{[3,nil],[3,undefined]}"
/// );
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename = "peer::erlang::NoneAsNil")]
pub struct NoneAsNil<T>(pub T);

/// The identifier of a process of an Erlang node.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{Pid, Term};
/// // The result of `term_to_binary(self())`.
/// let bytes = b"\x83\x58\x77\x06a@host\0\0\0\x55\0\0\0\0\0\0\0\x07";
/// let pid: Pid = Term::from_binary(bytes)?.get()?;
/// assert_eq!(pid.node(), &"a@host");
/// assert_eq!(pid.to_string(), "<a@host.85.0>");
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Pid {
    /// The node on which the process runs.
    #[doc(hidden)]
    pub node: Atom,
    /// The number of the process on its node.
    #[doc(hidden)]
    pub id: u32,
    /// The second part of the process number, which extends `id`.
    #[doc(hidden)]
    pub serial: u32,
    /// The creation number of the node, which changes each time the node starts.
    #[doc(hidden)]
    pub creation: u32,
}

impl Pid {
    /// Returns the name of the node on which the process runs.
    pub fn node(&self) -> &Atom {
        &self.node
    }
}

/// An Erlang reference: a value that is unique across all nodes.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{Reference, Term};
/// // The result of `term_to_binary(make_ref())`.
/// let bytes = b"\x83\x5a\0\x01\x77\x06a@host\0\0\0\x07\0\0\0\x09";
/// let reference: Reference = Term::from_binary(bytes)?.get()?;
/// assert_eq!(reference.to_string(), "#Ref<a@host.9>");
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Reference {
    /// The node that created the reference.
    #[doc(hidden)]
    pub node: Atom,
    /// The creation number of the node, which changes each time the node starts.
    #[doc(hidden)]
    pub creation: u32,
    /// The numbers that distinguish the reference from all others of its node.
    #[doc(hidden)]
    pub numbers: Vec<u32>,
}

/// Any Erlang term.
///
/// Needs the feature `erlang`.
///
/// You rarely need a `Term`, because calls accept and return any serde type. Use it for terms that
/// serde types cannot express, and for terms of unknown shape. `Display` formats a term as the
/// Erlang shell does.
///
/// ```
/// use peer::erlang::{Atom, Term};
/// let term = Term::new(&(Atom::new("ok"), 17, "text"))?;
/// assert_eq!(term.to_string(), r#"{ok,17,<<"text">>}"#);
/// assert_eq!(term.get::<(Atom, u8, String)>()?.1, 17);
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
///
/// # Limits
///
/// A call or a message fails with `ErrorKind::Codec` if a received value is nested more than 128
/// levels deep, if an atom has more than 255 characters, or if a map to be sent has a key twice.
///
/// A message that is received over distribution has at most 1 GiB.
#[derive(Clone, PartialEq)]
#[non_exhaustive]
pub enum Term {
    /// An atom, which is a named constant.
    Atom(Atom),
    /// An integer that fits in an `i64`.
    Integer(i64),
    /// An integer that does not fit in an `i64`.
    BigInteger {
        /// Whether the integer is negative.
        is_negative: bool,
        /// The absolute value, as little-endian bytes.
        digits: Vec<u8>,
    },
    /// A float, which is never infinite.
    Float(f64),
    /// A binary. Elixir strings are binaries, too.
    Binary(Vec<u8>),
    /// A bitstring: its bytes, and the number of bits used in the last byte.
    Bits(Vec<u8>, u8),
    /// A tuple.
    Tuple(Vec<Term>),
    /// A proper list. Erlang strings are lists, too.
    List(Vec<Term>),
    /// A list with a tail that is not a list.
    ImproperList(Vec<Term>, Box<Term>),
    /// A map.
    Map(Pairs),
    /// A process identifier.
    Pid(Pid),
    /// A port: its node, number and creation.
    Port(Atom, u64, u32),
    /// A reference.
    Reference(Reference),
    /// A function, which only Erlang can call.
    Function(Vec<u8>),
    /// A native record, from OTP 29 on. An older node exits or disconnects if you send it one.
    Record {
        /// The module that defines the record, and the record's name.
        name: Box<(Atom, Atom)>,
        /// Whether other modules may use the record.
        is_exported: bool,
        /// The fields, in the order of the definition.
        fields: Vec<(Atom, Term)>,
    },
}

/// The key-value pairs of a map. Comparisons ignore their order, and assume that no key is
/// repeated, as in every map of Erlang.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{Pairs, Term};
/// let pair = |key| (Term::Integer(key), Term::Float(0.5));
/// assert_eq!(Pairs(vec![pair(1), pair(2)]), Pairs(vec![pair(2), pair(1)]));
/// ```
#[derive(Clone)]
pub struct Pairs(pub Vec<(Term, Term)>);

impl PartialEq for Pairs {
    fn eq(&self, other: &Self) -> bool {
        // Try the same order first, because the search for each pair takes quadratic time.
        if self.0 == other.0 {
            return true;
        }
        self.0.len() == other.0.len() && self.0.iter().all(|pair| other.0.contains(pair))
    }
}

// Floats are finite, so every term equals itself.
impl Eq for Term {}

impl Term {
    /// Decodes one term that has no version byte.
    #[doc(hidden)]
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::read(&mut Reader::validated(bytes, MAX_TERM_DEPTH)?)
    }

    fn read_items(reader: &mut Reader<'_>, items: usize) -> Result<Vec<Self>, DecodeError> {
        let mut terms = Vec::with_capacity(items);
        for _ in 0..items {
            terms.push(Self::read(reader)?);
        }
        Ok(terms)
    }

    /// Reads the values of a native record. `names` comes from its [`Token::Record`].
    fn read_record(
        reader: &mut Reader<'_>,
        field_count: usize,
        is_exported: bool,
        names: &[u8],
    ) -> Result<Self, DecodeError> {
        let mut names = Reader::new(names);
        let mut next_name = || names.atom().map(|name| Atom::new(name.into_owned()));
        let module = next_name()?;
        let record = next_name()?;

        let mut fields = Vec::new();
        for _ in 0..field_count {
            let field = next_name()?;
            fields.push((field, Self::read(reader)?));
        }

        Ok(Self::Record {
            name: Box::new((module, record)),
            is_exported,
            fields,
        })
    }

    /// Reads one term. The reader must come from [`Reader::validated`], which bounds the recursion
    /// depth and the memory use.
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if let Some(number) = reader.take_small_integer() {
            return Ok(Self::Integer(number));
        }

        let atom = |name: Cow<'_, str>| Atom(Cow::Owned(name.into_owned()));
        Ok(match reader.next()? {
            Token::Atom(name) => Self::Atom(atom(name)),
            Token::Integer(number) => Self::Integer(number),
            Token::Big {
                is_negative,
                digits,
            } => Self::BigInteger {
                is_negative,
                digits: digits.to_vec(),
            },
            Token::Float(number) => Self::Float(number),
            Token::Binary(bytes) => Self::Binary(bytes.to_vec()),
            Token::Bits(bytes, bits) => Self::Bits(bytes.to_vec(), bits),
            Token::Text(bytes) => Self::List(
                bytes
                    .iter()
                    .map(|byte| Self::Integer((*byte).into()))
                    .collect(),
            ),
            Token::Nil => Self::List(Vec::new()),
            Token::List(items) => {
                let items = Self::read_items(reader, items)?;
                match Self::read(reader)? {
                    Self::List(tail) if tail.is_empty() => Self::List(items),
                    tail => Self::ImproperList(items, Box::new(tail)),
                }
            }
            Token::Tuple(items) => Self::Tuple(Self::read_items(reader, items)?),
            Token::Map(count) => {
                let mut pairs = Vec::with_capacity(count);
                for _ in 0..count {
                    pairs.push((Self::read(reader)?, Self::read(reader)?));
                }
                Self::Map(Pairs(pairs))
            }
            Token::Record {
                fields,
                is_exported,
                names,
            } => Self::read_record(reader, fields, is_exported, names)?,
            Token::Pid {
                node,
                id,
                serial,
                creation,
            } => Self::Pid(Pid {
                node: atom(node),
                id,
                serial,
                creation,
            }),
            Token::Port { node, id, creation } => Self::Port(atom(node), id, creation),
            Token::Reference {
                node,
                creation,
                numbers,
            } => {
                let (numbers, _) = numbers.as_chunks();
                let numbers = numbers
                    .iter()
                    .map(|number| u32::from_be_bytes(*number))
                    .collect();
                Self::Reference(Reference {
                    node: atom(node),
                    creation,
                    numbers,
                })
            }
            Token::Function(bytes) => Self::Function(bytes.to_vec()),
        })
    }

    /// Appends the encoded term without the version byte.
    #[doc(hidden)]
    pub fn append(&self, out: &mut Vec<u8>) {
        match self {
            Self::Atom(atom) => writer::atom(out, &atom.0),
            Self::Integer(number) => writer::integer(out, (*number).into()),
            Self::BigInteger {
                is_negative,
                digits,
            } => writer::big(out, *is_negative, digits),
            Self::Float(number) => writer::float(out, *number),
            Self::Binary(bytes) => writer::binary(out, bytes),
            Self::Bits(bytes, bits) => writer::bits(out, bytes, *bits),
            Self::Tuple(items) => {
                writer::tuple(out, items.len());
                Self::append_items(items, out);
            }
            Self::List(items) => {
                if !items.is_empty() {
                    writer::list(out, items.len());
                    Self::append_items(items, out);
                }
                writer::nil(out);
            }
            Self::ImproperList(items, tail) => {
                writer::list(out, items.len());
                Self::append_items(items, out);
                tail.append(out);
            }
            Self::Map(Pairs(pairs)) => {
                writer::map(out, pairs.len());
                for (key, value) in pairs {
                    key.append(out);
                    value.append(out);
                }
            }
            Self::Record {
                name,
                is_exported,
                fields,
            } => {
                writer::record(out, fields.len(), *is_exported);
                let (module, record) = &**name;
                writer::atom(out, module.as_str());
                writer::atom(out, record.as_str());
                for (field, _) in fields {
                    writer::atom(out, field.as_str());
                }
                for (_, value) in fields {
                    value.append(out);
                }
            }
            Self::Pid(pid) => pid.append(out),
            Self::Port(node, id, creation) => writer::port(out, node.as_str(), *id, *creation),
            Self::Reference(reference) => reference.append(out),
            Self::Function(bytes) => out.extend_from_slice(bytes),
        }
    }

    fn append_items(items: &[Self], out: &mut Vec<u8>) {
        for item in items {
            item.append(out);
        }
    }
}

impl Pid {
    /// Appends the encoded pid without the version byte.
    #[doc(hidden)]
    pub fn append(&self, out: &mut Vec<u8>) {
        writer::pid(
            out,
            self.node.as_str(),
            [self.id, self.serial, self.creation],
        );
    }
}

impl Reference {
    /// Appends the encoded reference without the version byte.
    #[doc(hidden)]
    pub fn append(&self, out: &mut Vec<u8>) {
        writer::reference(out, self.node.as_str(), self.creation, &self.numbers);
    }
}

// Serde's data model cannot express every term. So a `Term` is presented as a newtype struct around
// its encoding, which this crate's serializer and deserializer recognise by the name `TERM`.
impl Serialize for Term {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::new();
        self.append(&mut bytes);
        serializer.serialize_newtype_struct(TERM, &EncodedTerm(bytes))
    }
}

/// A wrapper that makes serde write the bytes as one slice, not one by one.
struct EncodedTerm(Vec<u8>);

impl Serialize for EncodedTerm {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Term {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(TERM, TermVisitor)
    }
}

/// A visitor that first receives the newtype struct, and then the encoded term inside it.
struct TermVisitor;

impl<'de> Visitor<'de> for TermVisitor {
    type Value = Term;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "an Erlang term (not supported inside types that use `flatten`, `tag` or `untagged`)",
        )
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<Term, D::Error> {
        deserializer.deserialize_bytes(self)
    }

    fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<Term, E> {
        Term::decode(bytes).map_err(E::custom)
    }
}

/// Implements `Serialize`, `Deserialize` and `Display` for a type through the variant of [`Term`]
/// that has the same name.
macro_rules! impl_through_term {
    ($type:ident) => {
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Term::$type(self.clone()).serialize(serializer)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                match Term::deserialize(deserializer)? {
                    Term::$type(value) => Ok(value),
                    other => Err(serde::de::Error::custom(format_args!(
                        "{other} is not a {}",
                        stringify!($type)
                    ))),
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                Term::$type(self.clone()).fmt(f)
            }
        }
    };
}

impl_through_term!(Pid);
impl_through_term!(Reference);
