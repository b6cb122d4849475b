//! Looks into an encoded value without its type.

use peer_base::text::truncate;

use super::token::{TokenCursor, ValueToken, tag};

/// A description ends after about this many bytes.
const MAX_LENGTH: usize = 1000;
/// A description ends at a value that is nested deeper than this.
const MAX_LEVELS: usize = 16;

/// Whether the value is the `Err` of a `Result`.
pub fn is_err(bytes: &[u8]) -> bool {
    // The variant has the index 1, and a name of three bytes.
    matches!(bytes, [tag::VARIANT, 1, 3, b'E', b'r', b'r', ..])
}

/// Whether the value means "no": it is `false`, `None` or an `Err`, also inside `Ok` and `Some`.
pub fn is_negative(bytes: &[u8]) -> bool {
    let mut input = TokenCursor { unread: bytes };
    loop {
        if is_err(input.unread) {
            return true;
        }

        match input.read_token() {
            Ok(ValueToken::Bool(false) | ValueToken::None) => return true,
            // The next iteration looks at the wrapped value.
            Ok(ValueToken::Some) => {}
            Ok(ValueToken::Variant {
                index: 0,
                name: "Ok",
                has_value: true,
            }) => {}
            _ => return false,
        }
    }
}

/// Shows the value in one line, much as `Debug` would. A long value ends with `..`.
pub fn describe(bytes: &[u8]) -> String {
    let mut formatter = ValueFormatter {
        input: TokenCursor { unread: bytes },
        text: String::new(),
    };
    let is_complete = formatter.append_value(0).is_some();

    if !is_complete || formatter.text.len() > MAX_LENGTH {
        return format!("{}..", truncate::prefix(&formatter.text, MAX_LENGTH));
    }
    formatter.text
}

/// Builds the description of a value. Its methods return `None` if the description ends before the
/// value does, because the value is too long, too deep or damaged.
struct ValueFormatter<'de> {
    input: TokenCursor<'de>,
    text: String,
}

impl ValueFormatter<'_> {
    /// Appends the next value. `level` is the number of values that enclose it.
    fn append_value(&mut self, level: usize) -> Option<()> {
        if level > MAX_LEVELS {
            return None;
        }

        let append_item = |this: &mut Self| this.append_value(level + 1);
        let append_entry = |this: &mut Self| this.append_entry(level + 1);
        let append_field = |this: &mut Self| this.append_field(level + 1);

        let scalar = match self.input.read_token().ok()? {
            ValueToken::Some => return self.append_list("Some(", 1, append_item, ")"),
            ValueToken::Seq(count) => return self.append_list("[", count, append_item, "]"),
            ValueToken::Map(count) => return self.append_list("{", count, append_entry, "}"),
            ValueToken::Struct { count, .. } => {
                return self.append_list("{ ", count, append_field, " }");
            }
            ValueToken::Variant {
                name,
                has_value: true,
                ..
            } => return self.append_list(&format!("{name}("), 1, append_item, ")"),
            ValueToken::Variant { name, .. } => name.to_owned(),
            ValueToken::Unit => "()".to_owned(),
            ValueToken::None => "None".to_owned(),
            ValueToken::Bool(value) => value.to_string(),
            ValueToken::Unsigned { value, .. } => value.to_string(),
            ValueToken::Signed { value, .. } => value.to_string(),
            ValueToken::F32(value) => format!("{value:?}"),
            ValueToken::F64(value) => format!("{value:?}"),
            ValueToken::Char(value) => format!("{value:?}"),
            // Format only the beginning of a long value. That is still longer than `MAX_LENGTH`, so
            // `describe` marks the description as cut.
            ValueToken::Str(text) => format!("{:?}", truncate::prefix(text, 2 * MAX_LENGTH)),
            ValueToken::Bytes(bytes) | ValueToken::ByteList(bytes) => {
                format!("{:?}", &bytes[..bytes.len().min(MAX_LENGTH)])
            }
        };
        self.text.push_str(&scalar);
        Some(())
    }

    /// Appends the next key and value of a map.
    fn append_entry(&mut self, level: usize) -> Option<()> {
        self.append_value(level)?;
        self.text.push_str(": ");
        self.append_value(level)
    }

    /// Appends the next field of a struct, or `_` for a field that `skip_serializing_if` left out.
    fn append_field(&mut self, level: usize) -> Option<()> {
        let Some(name) = self.input.read_field_name().ok()? else {
            self.text.push('_');
            return Some(());
        };

        self.text.push_str(name);
        self.text.push_str(": ");
        self.append_value(level)
    }

    /// Appends `count` parts with commas between them, and `open` and `close` around them.
    fn append_list(
        &mut self,
        open: &str,
        count: usize,
        append_part: impl Fn(&mut Self) -> Option<()>,
        close: &str,
    ) -> Option<()> {
        self.text.push_str(open);
        for position in 0..count {
            if self.text.len() > MAX_LENGTH {
                return None;
            }
            if position > 0 {
                self.text.push_str(", ");
            }
            append_part(self)?;
        }
        self.text.push_str(close);
        Some(())
    }
}
