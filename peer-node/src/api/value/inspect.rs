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

/// Whether the value is `false`, `None` or an `Err`, also inside `Ok` and `Some`.
pub fn is_negative(bytes: &[u8]) -> bool {
    let mut input = TokenCursor(bytes);
    while !is_err(input.0) {
        match input.read_token() {
            Ok(
                ValueToken::Some
                | ValueToken::Variant {
                    index: 0,
                    name: "Ok",
                    has_value: true,
                },
            ) => {}
            token => return matches!(token, Ok(ValueToken::Bool(false) | ValueToken::None)),
        }
    }
    true
}

/// Shows the value in one line, much as `Debug` would. A long value ends with `..`.
pub fn describe(bytes: &[u8]) -> String {
    let mut description = ValueFormatter {
        input: TokenCursor(bytes),
        text: String::new(),
    };
    if description.append_value(0).is_none() || description.text.len() > MAX_LENGTH {
        return format!("{}..", truncate::prefix(&description.text, MAX_LENGTH));
    }
    description.text
}

struct ValueFormatter<'de> {
    input: TokenCursor<'de>,
    text: String,
}

impl ValueFormatter<'_> {
    /// Appends the next value. Returns `None` if the description ends before the value does.
    fn append_value(&mut self, level: usize) -> Option<()> {
        if level > MAX_LEVELS {
            return None;
        }

        let item = |this: &mut Self| this.append_value(level + 1);
        let entry = |this: &mut Self| {
            item(this)?;
            this.text.push_str(": ");
            item(this)
        };
        let field = |this: &mut Self| {
            let Some(name) = this.input.read_field_name().ok()? else {
                this.text.push('_');
                return Some(());
            };
            this.text.extend([name, ": "]);
            item(this)
        };

        let scalar = match self.input.read_token().ok()? {
            ValueToken::Some => return self.append_list("Some(", 1, item, ")"),
            ValueToken::Seq(count) => return self.append_list("[", count, item, "]"),
            ValueToken::Map(count) => return self.append_list("{", count, entry, "}"),
            ValueToken::Struct { count, .. } => return self.append_list("{ ", count, field, " }"),
            ValueToken::Variant {
                name,
                has_value: true,
                ..
            } => return self.append_list(&format!("{name}("), 1, item, ")"),
            ValueToken::Variant { name, .. } => name.to_owned(),
            ValueToken::Unit => "()".to_owned(),
            ValueToken::None => "None".to_owned(),
            ValueToken::Bool(value) => value.to_string(),
            ValueToken::Unsigned { value, .. } => value.to_string(),
            ValueToken::Signed { value, .. } => value.to_string(),
            ValueToken::F32(value) => format!("{value:?}"),
            ValueToken::F64(value) => format!("{value:?}"),
            ValueToken::Char(value) => format!("{value:?}"),
            ValueToken::Str(text) => format!("{:?}", truncate::prefix(text, 2 * MAX_LENGTH)),
            ValueToken::Bytes(bytes) | ValueToken::ByteList(bytes) => {
                format!("{:?}", &bytes[..bytes.len().min(MAX_LENGTH)])
            }
        };
        self.text.push_str(&scalar);
        Some(())
    }

    fn append_list(
        &mut self,
        open: &str,
        count: usize,
        part: impl Fn(&mut Self) -> Option<()>,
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
            part(self)?;
        }
        self.text.push_str(close);
        Some(())
    }
}
