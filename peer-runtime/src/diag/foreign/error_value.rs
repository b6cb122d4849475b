//! Detects whether a test's failure message quotes an error value that a remote function has returned.
//!
//! The error type may implement neither `Debug` nor `Display`, so the origin cannot format it. Instead, the origin
//! extracts the variant names and the strings from the serialized value, and searches the text for them.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// The maximum nesting depth to which a value is read.
const DEPTH: usize = 16;
/// A string is distinctive enough to identify an error by itself if it has several words and at least this many bytes.
const SENTENCE: usize = 12;
/// An error value is too short to be identified if its variant names and strings together have fewer bytes than this.
const SHORTEST: usize = 4;

/// The variant names and the strings in an error value, in order of appearance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ErrorValue(Vec<String>);

impl ErrorValue {
    /// Reads a MessagePack-encoded `Result`. Returns `None` unless it is an `Err` that contains a variant name or a
    /// string.
    pub(crate) fn of_result(mut bytes: &[u8]) -> Option<Self> {
        let mut parts = Vec::new();
        Parts { found: &mut parts, depth: 0 }.deserialize(&mut rmp_serde::Deserializer::new(&mut bytes)).ok()?;
        let (variant, parts) = parts.split_first()?;
        (variant == "Err" && !parts.is_empty()).then(|| Self(parts.to_vec()))
    }

    /// Creates the value from a known error message, with one part for each non-empty line.
    pub(crate) fn of_message(message: &str) -> Self {
        Self(message.lines().map(|line| line.trim().to_owned()).filter(|line| !line.is_empty()).collect())
    }

    /// Whether the text `failure` contains this error, formatted by `Debug` or by a typical `Display` implementation.
    pub(crate) fn is_in(&self, failure: &str) -> bool {
        let lower = failure.to_lowercase();
        let unescaped = failure.replace("\\n", "\n").replace("\\t", "\t").replace("\\\"", "\"").replace("\\\\", "\\");
        let is_shown = |part: &String| {
            has_words(failure, part)
                || has_words(&unescaped, part)
                || part.starts_with(char::is_uppercase) && has_words(&lower, &spaced(part))
        };
        let is_sentence = |part: &&String| part.len() >= SENTENCE && part.contains(' ');
        let mut sentences = self.0.iter().filter(is_sentence).peekable();
        if sentences.peek().is_some() {
            return sentences.all(is_shown);
        }
        self.0.iter().map(String::len).sum::<usize>() >= SHORTEST && self.0.iter().all(is_shown)
    }
}

/// Joins the parts: `NotFound: rows.db`.
impl fmt::Display for ErrorValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(": "))
    }
}

fn has_words(text: &str, words: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(words)
        .any(|(at, _)| !text[..at].ends_with(is_word) && !text[at + words.len()..].starts_with(is_word))
}

/// Turns `NotLeader` into `not leader`.
fn spaced(name: &str) -> String {
    let letters = name.chars().flat_map(|c| c.is_uppercase().then_some(' ').into_iter().chain(c.to_lowercase()));
    letters.skip(1).collect()
}

/// Collects the strings of any value, except the names of fields.
struct Parts<'a> {
    found: &'a mut Vec<String>,
    depth: usize,
}

impl Parts<'_> {
    fn inner(&mut self) -> Parts<'_> {
        Parts { found: self.found, depth: self.depth + 1 }
    }
}

impl<'de> DeserializeSeed<'de> for Parts<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.depth > DEPTH {
            return Err(D::Error::custom("the value is too deep"));
        }
        deserializer.deserialize_any(self)
    }
}

/// Defines the methods of a visitor for values that have no text.
macro_rules! skip {
    ($($method:ident($($type:ty)?))*) => {$(
        fn $method<E: Error>(self $(, _: $type)?) -> Result<(), E> {
            Ok(())
        }
    )*};
}

impl<'de> Visitor<'de> for Parts<'_> {
    type Value = ();

    skip!(visit_unit() visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) visit_bytes(&[u8]));

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        self.found.extend(ErrorValue::of_message(text).0);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self.inner())?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        let mut key = Vec::new();
        while entries.next_key_seed(Parts { found: &mut key, depth: self.depth + 1 })?.is_some() {
            // An enum variant is encoded as a map from its name to its content, so keep the capitalised keys.
            self.found.extend(key.drain(..).filter(|name| name.starts_with(char::is_uppercase)));
            entries.next_value_seed(self.inner())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;

    #[derive(Debug, Serialize)]
    enum Refused {
        ReadOnly,
        NotLeader { leader: Option<u64> },
        NotFound(String),
        Io(String),
    }

    fn value(error: impl Serialize) -> Option<ErrorValue> {
        ErrorValue::of_result(&rmp_serde::to_vec_named(&Err::<(), _>(error)).unwrap())
    }

    #[test]
    fn an_error_is_found_in_its_debug_text_and_in_a_typical_message() {
        for (error, message) in [
            (Refused::ReadOnly, "the store is read only"),
            (Refused::NotLeader { leader: Some(2) }, "Not leader, try 2"),
            (Refused::NotFound("rows.db".to_owned()), "rows.db: not found"),
            (
                Refused::Io("cannot open \"rows\"\nthe disk is full".to_owned()),
                "cannot open \"rows\"\n  the disk is full",
            ),
        ] {
            let value = value(&error).unwrap();
            assert!(value.is_in(&format!("called `Result::unwrap()` on an `Err` value: {error:?}")), "{error:?}");
            assert!(value.is_in(message) && !value.is_in("a row is missing in rows.db"), "{error:?}");
        }
        assert_eq!(value(Refused::NotFound("rows.db".to_owned())).unwrap().to_string(), "NotFound: rows.db");
    }

    #[test]
    fn a_value_that_says_too_little_is_never_found() {
        assert_eq!([value(7), value(()), value("")], [None, None, None]);
        assert!(!value("no").unwrap().is_in("there is no row") && !value("full").unwrap().is_in("gracefully"));
        assert_eq!(ErrorValue::of_result(&rmp_serde::to_vec_named(&Ok::<_, ()>("no quorum")).unwrap()), None);
    }
}
