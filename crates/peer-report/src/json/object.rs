//! JSON objects for `--format json`. Each object is written on one line.
//!
//! [`Object`] is for formats that compute most of their fields, where a derived struct would list
//! each field twice.

use std::borrow::Cow;

use peer_base::text::sanitize;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json_core::ser::Error;

/// The initial size of the buffer for a line, in bytes. Most lines fit.
const ROOM: usize = 4096;

/// The fields whose values programs compare. They are not masked, even if a secret is such a word.
const KEYWORDS: [&str; 5] = ["class", "event", "kind", "type", "verdict"];

/// A JSON object whose fields keep the order in which they were added. Its texts are written with
/// their secrets masked.
#[derive(Default)]
pub struct Object<'a>(Vec<(&'static str, Value<'a>)>);

pub enum Value<'a> {
    Text(Cow<'a, str>),
    Integer(u64),
    Float(f64),
    Bool(bool),
    Texts(Cow<'a, [String]>),
    Object(Object<'a>),
    Objects(Vec<Object<'a>>),
}

impl<'a> Object<'a> {
    pub fn event(of: &'a str, event: &'a str) -> Self {
        Self::default().with("type", of).with("event", event)
    }

    pub fn with(mut self, field: &'static str, value: impl Into<Value<'a>>) -> Self {
        self.0.push((field, value.into()));
        self
    }

    /// Adds the field if there is a value.
    pub fn with_some(self, field: &'static str, value: Option<impl Into<Value<'a>>>) -> Self {
        match value {
            Some(value) => self.with(field, value),
            None => self,
        }
    }

    pub(crate) fn with_all(self, field: &'static str, objects: impl Iterator<Item = Self>) -> Self {
        self.with(field, objects.collect::<Vec<_>>())
    }

    pub fn line(&self) -> String {
        line(self)
    }
}

/// Serializes `value` as one line. Escapes `##[`, which GitHub's runner would interpret as a
/// command.
pub(crate) fn line(value: &impl Serialize) -> String {
    let mut buffer = vec![0; ROOM];
    loop {
        match serde_json_core::to_slice(value, &mut buffer) {
            Ok(length) => {
                return String::from_utf8_lossy(&buffer[..length]).replace("##[", "##\\u005b")
                    + "\n";
            }
            Err(Error::BufferFull) => buffer.resize(buffer.len() * 2, 0),
            Err(error) => unreachable!("texts, numbers and lists can be written as JSON: {error}"),
        }
    }
}

impl Serialize for Object<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(Some(self.0.len()))?;
        for (field, value) in &self.0 {
            match value {
                Value::Text(keyword) if KEYWORDS.contains(field) => {
                    map.serialize_entry(field, keyword)?
                }
                _ => map.serialize_entry(field, value)?,
            }
        }
        map.end()
    }
}

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => to.serialize_str(&sanitize::masked(text)),
            Self::Integer(number) => to.serialize_u64(*number),
            Self::Float(number) => to.serialize_f64(*number),
            Self::Bool(value) => to.serialize_bool(*value),
            Self::Texts(texts) => to.collect_seq(texts.iter().map(|text| sanitize::masked(text))),
            Self::Object(object) => object.serialize(to),
            Self::Objects(objects) => objects.serialize(to),
        }
    }
}

/// Conversions into the variants of `Value`.
macro_rules! from {
    ($($type:ty: $value:ident => $variant:expr),+ $(,)?) => {$(
        impl<'a> From<$type> for Value<'a> {
            fn from($value: $type) -> Self {
                $variant
            }
        }
    )+};
}

from! {
    &'a str: text => Self::Text(text.into()),
    String: text => Self::Text(text.into()),
    u32: number => Self::Integer(number.into()),
    u64: number => Self::Integer(number),
    usize: number => Self::Integer(number as u64),
    f64: number => Self::Float(number),
    bool: value => Self::Bool(value),
    &'a [String]: texts => Self::Texts(texts.into()),
    Vec<String>: texts => Self::Texts(texts.into()),
    Object<'a>: object => Self::Object(object),
    Vec<Object<'a>>: objects => Self::Objects(objects),
}
