//! JSON objects for `--format json`. Each object is written on one line.
//!
//! [`JsonObject`] is for formats that compute most of their fields, where a derived struct would
//! list each field twice.

use std::borrow::Cow;

use peer_base::text::sanitize;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json_core::ser::Error;

/// The initial size of the buffer for a line. Most lines fit.
const INITIAL_BUFFER_BYTES: usize = 4096;

/// The fields whose values programs compare. They are not masked, even if a secret is such a word.
const KEYWORD_FIELDS: [&str; 5] = ["class", "event", "kind", "type", "verdict"];

/// A JSON object whose fields keep the order in which they were added. Its texts are written with
/// their secrets masked.
#[derive(Default)]
pub struct JsonObject<'a> {
    fields: Vec<(&'static str, Value<'a>)>,
}

/// The value of a field.
pub enum Value<'a> {
    Text(Cow<'a, str>),
    Integer(u64),
    Float(f64),
    Bool(bool),
    Texts(Cow<'a, [String]>),
    Object(JsonObject<'a>),
    Objects(Vec<JsonObject<'a>>),
}

impl Value<'_> {
    /// Whether this is an empty text or an empty list.
    fn is_empty(&self) -> bool {
        match self {
            Self::Text(text) => text.is_empty(),
            Self::Texts(texts) => texts.is_empty(),
            Self::Objects(objects) => objects.is_empty(),
            Self::Integer(_) | Self::Float(_) | Self::Bool(_) | Self::Object(_) => false,
        }
    }
}

impl<'a> JsonObject<'a> {
    /// Creates an object with the two fields that begin each event in libtest's format.
    pub fn event(event_type: &'a str, event: &'a str) -> Self {
        Self::default()
            .with("type", event_type)
            .with("event", event)
    }

    /// Adds a field.
    pub fn with(mut self, field: &'static str, value: impl Into<Value<'a>>) -> Self {
        self.fields.push((field, value.into()));
        self
    }

    /// Adds the field if there is a value.
    pub fn with_some(self, field: &'static str, value: Option<impl Into<Value<'a>>>) -> Self {
        match value {
            Some(value) => self.with(field, value),
            None => self,
        }
    }

    /// Adds the field, unless its value is an empty text or an empty list.
    pub fn with_nonempty(self, field: &'static str, value: impl Into<Value<'a>>) -> Self {
        let value = value.into();
        if value.is_empty() {
            self
        } else {
            self.with(field, value)
        }
    }

    /// Adds the field with the value `true` if the flag is set, and otherwise leaves it out.
    pub(crate) fn with_flag(self, field: &'static str, is_set: bool) -> Self {
        if is_set { self.with(field, true) } else { self }
    }

    /// Adds a list of objects, even if it is empty.
    pub(crate) fn with_all(self, field: &'static str, objects: impl Iterator<Item = Self>) -> Self {
        self.with(field, objects.collect::<Vec<_>>())
    }

    /// Serializes the object as one line, with its newline.
    pub fn to_line(&self) -> String {
        to_json_line(self)
    }
}

/// Serializes `value` as one line. Escapes `##[`, which GitHub's runner would interpret as a
/// command.
pub(crate) fn to_json_line(value: &impl Serialize) -> String {
    let mut buffer = vec![0; INITIAL_BUFFER_BYTES];
    loop {
        match serde_json_core::to_slice(value, &mut buffer) {
            Ok(length) => {
                let json = String::from_utf8_lossy(&buffer[..length]);
                return json.replace("##[", "##\\u005b") + "\n";
            }
            Err(Error::BufferFull) => buffer.resize(buffer.len() * 2, 0),
            Err(error) => unreachable!("texts, numbers and lists can be written as JSON: {error}"),
        }
    }
}

impl Serialize for JsonObject<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.fields.len()))?;
        for (field, value) in &self.fields {
            match value {
                Value::Text(keyword) if KEYWORD_FIELDS.contains(field) => {
                    map.serialize_entry(field, keyword)?
                }
                _ => map.serialize_entry(field, value)?,
            }
        }
        map.end()
    }
}

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => serializer.serialize_str(&sanitize::masked(text)),
            Self::Integer(number) => serializer.serialize_u64(*number),
            Self::Float(number) => serializer.serialize_f64(*number),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Texts(texts) => {
                serializer.collect_seq(texts.iter().map(|text| sanitize::masked(text)))
            }
            Self::Object(object) => object.serialize(serializer),
            Self::Objects(objects) => objects.serialize(serializer),
        }
    }
}

/// Implements `From` for [`Value`]. Each entry is `source type: variable => conversion`.
macro_rules! impl_value_from {
    ($($type:ty: $value:ident => $conversion:expr),+ $(,)?) => {$(
        impl<'a> From<$type> for Value<'a> {
            fn from($value: $type) -> Self {
                $conversion
            }
        }
    )+};
}

impl_value_from! {
    &'a str: text => Self::Text(text.into()),
    String: text => Self::Text(text.into()),
    u32: number => Self::Integer(number.into()),
    u64: number => Self::Integer(number),
    usize: number => Self::Integer(number as u64),
    f64: number => Self::Float(number),
    bool: value => Self::Bool(value),
    &'a [String]: texts => Self::Texts(texts.into()),
    Vec<String>: texts => Self::Texts(texts.into()),
    JsonObject<'a>: object => Self::Object(object),
    Vec<JsonObject<'a>>: objects => Self::Objects(objects),
}
