//! Erlang's external term format (ETF), the binary format in which Erlang nodes exchange data. This
//! crate is part of the `peer` library.
//!
//! A term begins with a tag byte, and a container states the number of its parts before them. This
//! is the encoding of `{ok, [7]}`:
//!
//! ```text
//! 131              the version byte, which only a top-level term has
//! 104 2            a tuple of two items
//!   119 2 'o' 'k'    the atom `ok`
//!   108 0 0 0 1      a list of one item
//!     97 7             the integer 7
//!     106              the tail of the list, which is the empty list
//! ```
//!
//! [`Term`] holds any term. [`append`] and [`decode`] convert between serde values and bytes
//! without building a `Term`. The page `docs/src/erlang/data.md` says which term each Rust value
//! becomes.
//!
//! The modules `reader`, `writer` and `tag` let protocol code work on single tokens. The module
//! `printed` parses the print requests of Erlang processes.
//!
//! This crate does no I/O, and its decoders return an error for malformed bytes instead of
//! panicking. Use it only through `peer::erlang`: its own interface changes without notice.

use std::any::Any;
use std::borrow::Cow;

use peer_base::util::buffers;
use serde::Serialize;
use serde::de::DeserializeOwned;

mod big_integer;
mod de;
mod display;
mod error;
mod mapping;
pub mod printed;
pub mod reader;
mod ser;
pub mod tag;
#[cfg(test)]
mod tests;
mod value;
pub mod writer;

pub use error::InvalidTerm;
pub use value::{Atom, Charlist, NoneAsNil, Pairs, Pid, Reference, Term};

use reader::{DecodeError, MAX_ATOM_LENGTH, MAX_VALUE_DEPTH, Reader, Token};

/// The maximum size of a compressed term after decompression, in bytes.
const MAX_DECOMPRESSED_SIZE: usize = 64 << 20;

impl Term {
    /// Converts a serde value to a term.
    ///
    /// # Errors
    /// Fails if the value contains a float that is not finite, or an atom of more than 255
    /// characters.
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Result<Self, InvalidTerm> {
        let mut bytes = Vec::new();
        ser::Serializer::new(&mut bytes).write(value)?;
        Ok(Self::decode(&bytes)?)
    }

    /// Converts the term to a serde value.
    ///
    /// # Errors
    /// Fails if the term cannot be deserialized as a `T`, or if it is nested more than 128 levels
    /// deep.
    pub fn get<T: DeserializeOwned>(&self) -> Result<T, InvalidTerm> {
        let mut bytes = Vec::new();
        self.append(&mut bytes);
        decode(&bytes)
    }

    /// Decodes a term from the bytes that Erlang's `term_to_binary` returns.
    ///
    /// # Errors
    /// Fails if the bytes are not exactly one term, if the term is nested more than 512 levels
    /// deep, or if a compressed term expands to more than 64 MiB.
    ///
    /// ```
    /// use peer::erlang::Term;
    /// let term = Term::from_binary(&[131, 97, 5])?;
    /// assert_eq!(term, Term::Integer(5));
    /// assert_eq!(term.to_binary(), [131, 97, 5]);
    /// # Ok::<(), peer::erlang::InvalidTerm>(())
    /// ```
    #[doc(alias = "binary_to_term")]
    pub fn from_binary(bytes: &[u8]) -> Result<Self, InvalidTerm> {
        let payload = unpack(bytes)?;
        Ok(Self::decode(&payload)?)
    }

    /// Encodes the term as the bytes that Erlang's `binary_to_term` reads.
    #[doc(alias = "term_to_binary")]
    pub fn to_binary(&self) -> Vec<u8> {
        let mut bytes = vec![tag::VERSION];
        self.append(&mut bytes);
        bytes
    }

    /// Returns the text of a term that Erlang can print: a binary, or a list of characters,
    /// binaries and nested lists.
    #[doc(hidden)]
    pub fn characters(&self) -> Option<String> {
        let mut bytes = Vec::new();
        self.append(&mut bytes);
        characters(&bytes)
    }
}

/// Returns the text of an encoded term that Erlang can print: a binary, or a list of characters,
/// binaries and nested lists. The lists may be nested deeper than a [`Term`] allows.
pub fn characters(chars: &[u8]) -> Option<String> {
    let mut reader = Reader::new(chars);
    let mut text = String::new();

    let mut unread_terms = 1;
    while unread_terms > 0 {
        unread_terms -= 1;
        match reader.next().ok()? {
            // Try UTF-8 first, even if the I/O request declares another encoding. `file:write/2`
            // sends UTF-8 but declares it as `latin1`.
            Token::Binary(bytes) => {
                for chunk in bytes.utf8_chunks() {
                    text.push_str(chunk.valid());
                    text.extend(chunk.invalid().iter().map(|byte| char::from(*byte)));
                }
            }
            Token::Text(bytes) => text.extend(bytes.iter().map(|byte| char::from(*byte))),
            Token::Integer(code) => text.push(reader::char_from_code(code)?),
            // The items of a list are followed by its tail.
            Token::List(items) => unread_terms += items + 1,
            Token::Nil => {}
            _ => return None,
        }
    }
    Some(text)
}

/// Strips the version byte from an encoded term, and decompresses the term if necessary.
fn unpack(bytes: &[u8]) -> Result<Cow<'_, [u8]>, InvalidTerm> {
    match bytes {
        [tag::VERSION, tag::COMPRESSED, rest @ ..] => decompress(rest).map(Cow::Owned),
        [tag::VERSION, rest @ ..] => Ok(Cow::Borrowed(rest)),
        _ => Err(InvalidTerm::new(
            "the bytes do not begin with 131, the version byte of Erlang terms",
        )),
    }
}

/// Decompresses a term, which is given as its uncompressed length followed by zlib data.
fn decompress(bytes: &[u8]) -> Result<Vec<u8>, InvalidTerm> {
    let (length, compressed) = bytes.split_first_chunk().ok_or(DecodeError::Short)?;
    let length = u32::from_be_bytes(*length) as usize;
    if length > MAX_DECOMPRESSED_SIZE {
        return Err(InvalidTerm::new(format_args!(
            "the term has {length} bytes, more than {MAX_DECOMPRESSED_SIZE}"
        )));
    }

    miniz_oxide::inflate::decompress_to_vec_zlib_with_limit(compressed, length)
        .map_err(|error| InvalidTerm::new(format_args!("cannot decompress the term: {error}")))
}

/// Appends a serde value as a term without the version byte. On error, `out` is unchanged.
pub fn append<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), InvalidTerm> {
    let original_length = out.len();
    let result = ser::Serializer::new(out).write_with_unique_keys(value);
    if result.is_err() {
        out.truncate(original_length);
    }
    result
}

/// Like [`append`], but also encodes an empty `Vec<u8>` as a binary instead of an empty list.
pub fn append_owned<T: Serialize + 'static>(
    value: &T,
    out: &mut Vec<u8>,
) -> Result<(), InvalidTerm> {
    match (value as &dyn Any).downcast_ref::<Vec<u8>>() {
        Some(bytes) => {
            writer::binary(out, bytes);
            Ok(())
        }
        None => append(value, out),
    }
}

/// Appends the arguments of a function as an Erlang list. `arguments` must be a tuple, a list, or
/// `()`.
pub fn append_arguments<T: Serialize + ?Sized>(
    arguments: &T,
    out: &mut Vec<u8>,
) -> Result<(), InvalidTerm> {
    let mut term = Vec::new();
    append(arguments, &mut term)?;

    let mut reader = Reader::new(&term);
    match reader.next() {
        Ok(Token::Tuple(items @ 1..)) => {
            writer::list(out, items);
            buffers::extend(out, reader.rest());
            writer::nil(out);
        }
        Ok(Token::List(_) | Token::Nil) => out.extend_from_slice(&term),
        // This is the encoding of `()`.
        Ok(Token::Atom(atom)) if atom == "ok" => writer::nil(out),
        _ => {
            return Err(InvalidTerm::new(
                "the arguments are not a tuple: write a single argument as `(value,)`",
            ));
        }
    }

    buffers::recycle(term);
    Ok(())
}

/// Returns an error message if `name` is too long for an atom.
pub fn atom_length_error(name: &str) -> Option<String> {
    let length = name.chars().count();
    (length > MAX_ATOM_LENGTH)
        .then(|| format!("a name has {length} characters, and Erlang allows {MAX_ATOM_LENGTH}"))
}

/// Returns the atom name of a module. An Elixir module name gets the prefix `Elixir.`, which Elixir
/// users do not write.
pub fn module_atom_name(name: &str) -> Cow<'_, str> {
    let is_elixir_alias = name.starts_with(char::is_uppercase)
        && !name.starts_with("Elixir.")
        && name
            .chars()
            .all(|char| char.is_alphanumeric() || matches!(char, '.' | '_'));
    if is_elixir_alias {
        Cow::Owned(format!("Elixir.{name}"))
    } else {
        Cow::Borrowed(name)
    }
}

/// Decodes a serde value from a term without the version byte.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, InvalidTerm> {
    let reader = Reader::validated(bytes, MAX_VALUE_DEPTH)?;
    T::deserialize(&mut de::Deserializer::new(reader))
}
