//! The error type for conversions between Rust values and Erlang terms.

use std::fmt;

use super::display::format_for_error;
use super::reader::{DecodeError, Reader};

/// The error returned when a value cannot be converted to an Erlang term, or a term cannot be
/// converted to the requested type.
///
/// Needs the feature `erlang`.
///
/// ```
/// let error = peer::erlang::Term::new(&f64::NAN).unwrap_err();
/// assert_eq!(error.to_string(), "NaN is not a valid Erlang float");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidTerm(Box<Why>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Why {
    /// The path of field names that leads to the invalid value, innermost first.
    fields: Vec<String>,
    /// The description of the error.
    what: String,
}

impl InvalidTerm {
    pub(super) fn new(what: impl fmt::Display) -> Self {
        Self(Box::new(Why {
            fields: Vec::new(),
            what: what.to_string(),
        }))
    }

    /// Records that the error occurred inside the field with this encoded key.
    pub(super) fn in_field(mut self, key: &[u8]) -> Self {
        let field = match Reader::new(key).atom() {
            Ok(name) => name.into_owned(),
            Err(_) => format_for_error(key),
        };
        self.0.fields.push(field);
        self
    }
}

impl fmt::Display for InvalidTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.0.fields.is_empty() {
            let path: Vec<_> = self.0.fields.iter().rev().map(String::as_str).collect();
            write!(f, "field `{}`: ", path.join("."))?;
        }
        f.write_str(&self.0.what)
    }
}

impl std::error::Error for InvalidTerm {}

impl serde::ser::Error for InvalidTerm {
    fn custom<T: fmt::Display>(what: T) -> Self {
        Self::new(what)
    }
}

impl serde::de::Error for InvalidTerm {
    fn custom<T: fmt::Display>(what: T) -> Self {
        Self::new(what)
    }
}

impl From<DecodeError> for InvalidTerm {
    fn from(error: DecodeError) -> Self {
        Self::new(error)
    }
}
