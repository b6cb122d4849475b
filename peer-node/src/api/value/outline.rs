//! Splits an encoded value into its parts, without its type.

use std::ops::Range;

use super::error::Result;
use super::token::{MAX_DEPTH, TokenCursor, ValueToken, too_deep_error};

/// One value within `whole`.
#[derive(Clone, Copy)]
pub(super) struct Outline<'de> {
    pub(super) whole: &'de [u8],
    /// The offset of the value's first token.
    pub(super) start: usize,
}

/// An item, an entry, a field, or the content of a variant or a `Some`.
pub(super) struct Part<'de> {
    /// The name of a field or a variant, or the key of an entry if that is a string.
    pub(super) name: Option<&'de str>,
    /// The offsets of the part, including its name or key.
    pub(super) span: Range<usize>,
    /// `None` for a field that `skip_serializing_if` has left out.
    pub(super) value: Option<Outline<'de>>,
}

impl<'de> Outline<'de> {
    pub(super) fn of(whole: &'de [u8]) -> Self {
        Self { whole, start: 0 }
    }

    /// Returns a cursor at the value's first token.
    pub(super) fn cursor(self) -> TokenCursor<'de> {
        TokenCursor {
            unread: self.whole.get(self.start..).unwrap_or_default(),
        }
    }

    pub(super) fn token(self) -> Option<ValueToken<'de>> {
        self.cursor().read_token().ok()
    }

    /// Whether the value is a struct or a map. A struct with a flattened field is written as a map.
    pub(super) fn has_fields(self) -> bool {
        matches!(
            self.token(),
            Some(ValueToken::Struct { .. } | ValueToken::Map(_))
        )
    }

    /// Returns the parts. A scalar and a damaged value have none.
    pub(super) fn parts(self) -> Vec<Part<'de>> {
        self.read_parts().unwrap_or_default()
    }

    fn read_parts(self) -> Result<Vec<Part<'de>>> {
        let mut input = self.cursor();
        let token = input.read_token()?;
        let offset_of = |input: &TokenCursor<'_>| self.whole.len() - input.unread.len();

        let mut parts = Vec::new();
        for _ in 0..token.part_count() {
            let start = offset_of(&input);
            let label = read_label(&mut input, token, 0)?;

            let mut value = None;
            if label.has_value {
                value = Some(Self {
                    whole: self.whole,
                    start: offset_of(&input),
                });
                skip_value(&mut input, 0)?;
            }
            parts.push(Part {
                name: label.name,
                span: start..offset_of(&input),
                value,
            });
        }
        Ok(parts)
    }
}

impl Part<'_> {
    /// Whether the value is `None`, `()`, or left out.
    pub(super) fn is_empty(&self) -> bool {
        self.value
            .is_none_or(|value| matches!(value.token(), Some(ValueToken::None | ValueToken::Unit)))
    }
}

/// Returns the names of the fields and variants that contain the byte at `offset`.
pub(super) fn path_to(whole: &[u8], offset: usize) -> String {
    let mut names = Vec::new();
    let mut enclosing = Some(Outline::of(whole));
    while let Some(outline) = enclosing {
        let parts = outline.parts();
        let Some(part) = parts.iter().find(|part| part.span.contains(&offset)) else {
            break;
        };
        names.extend(part.name);
        enclosing = part.value;
    }
    names.join(".")
}

/// What precedes the value of a part.
struct Label<'de> {
    name: Option<&'de str>,
    has_value: bool,
}

/// Reads up to the value of the next part of `parent`.
fn read_label<'de>(
    input: &mut TokenCursor<'de>,
    parent: ValueToken<'de>,
    depth: usize,
) -> Result<Label<'de>> {
    let mut has_value = true;
    let name = match parent {
        ValueToken::Struct { .. } => {
            let name = input.read_str()?;
            has_value = !input.skip_placeholder();
            Some(name)
        }
        ValueToken::Map(_) => match skip_value(input, depth)? {
            ValueToken::Str(key) => Some(key),
            _ => None,
        },
        ValueToken::Variant { name, .. } => Some(name),
        _ => None,
    };
    Ok(Label { name, has_value })
}

/// Passes over the next value, and returns its first token.
fn skip_value<'de>(input: &mut TokenCursor<'de>, depth: usize) -> Result<ValueToken<'de>> {
    if depth > MAX_DEPTH {
        return Err(too_deep_error());
    }

    let token = input.read_token()?;
    for _ in 0..token.part_count() {
        let label = read_label(input, token, depth + 1)?;
        if label.has_value {
            skip_value(input, depth + 1)?;
        }
    }
    Ok(token)
}
