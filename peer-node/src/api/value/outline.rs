//! Splits an encoded value into its parts, without its type.

use std::collections::BTreeSet;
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

/// Identifies the names of those fields of a struct or a map that are not empty.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FieldList(u64);

impl FieldList {
    pub(super) const EMPTY: Self = Self(0);

    /// Appends a name. This is the hash FNV-1a, because that of std is slow without optimization.
    pub(super) fn with(self, name: &str) -> Self {
        const PRIME: u64 = 0x0100_0000_01b3;
        /// No string has this byte.
        const SEPARATOR: u64 = 0xff;

        let mut hash = self.0;
        for byte in name.as_bytes() {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
        }
        Self((hash ^ SEPARATOR).wrapping_mul(PRIME))
    }
}

/// Returns the lists of all structs and maps in the value, except the empty one.
pub(super) fn field_lists(whole: &[u8]) -> BTreeSet<FieldList> {
    let mut lists = BTreeSet::new();
    // A damaged value has been refused by its type before.
    let _ = collect_field_lists(&mut TokenCursor { unread: whole }, 0, &mut lists);
    lists
}

/// Passes over the next value like [`skip_value`], and adds its lists to `lists`.
fn collect_field_lists<'de>(
    input: &mut TokenCursor<'de>,
    depth: usize,
    lists: &mut BTreeSet<FieldList>,
) -> Result<ValueToken<'de>> {
    if depth > MAX_DEPTH {
        return Err(too_deep_error());
    }

    let token = input.read_token()?;
    let mut list = FieldList::EMPTY;
    for _ in 0..token.part_count() {
        let label = read_label(input, token, depth + 1)?;
        if !label.has_value {
            continue;
        }

        let value = collect_field_lists(input, depth + 1, lists)?;
        if let Some(name) = label.name
            && !matches!(value, ValueToken::None | ValueToken::Unit)
        {
            list = list.with(name);
        }
    }

    if matches!(token, ValueToken::Struct { .. } | ValueToken::Map(_)) && list != FieldList::EMPTY {
        lists.insert(list);
    }
    Ok(token)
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
