//! Looks into an encoded value without its type.

use peer_base::text::truncate;

use super::token::{Input, Token, tag};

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
    let mut input = Input(bytes);
    while !is_err(input.0) {
        match input.token() {
            Ok(
                Token::Some
                | Token::Variant {
                    index: 0,
                    name: "Ok",
                    has_value: true,
                },
            ) => {}
            token => return matches!(token, Ok(Token::Bool(false) | Token::None)),
        }
    }
    true
}

/// Shows the value in one line, much as `Debug` would. A long value ends with `..`.
pub fn describe(bytes: &[u8]) -> String {
    let mut description = Description {
        input: Input(bytes),
        text: String::new(),
    };
    if description.value(0).is_none() || description.text.len() > MAX_LENGTH {
        return format!("{}..", truncate::start(&description.text, MAX_LENGTH));
    }
    description.text
}

struct Description<'de> {
    input: Input<'de>,
    text: String,
}

impl Description<'_> {
    /// Appends the next value. Returns `None` if the description ends before the value does.
    fn value(&mut self, level: usize) -> Option<()> {
        if level > MAX_LEVELS {
            return None;
        }

        let item = |this: &mut Self| this.value(level + 1);
        let entry = |this: &mut Self| {
            item(this)?;
            this.text.push_str(": ");
            item(this)
        };
        let field = |this: &mut Self| {
            let Some(name) = this.input.field().ok()? else {
                this.text.push('_');
                return Some(());
            };
            this.text.extend([name, ": "]);
            item(this)
        };

        let scalar = match self.input.token().ok()? {
            Token::Some => return self.list("Some(", 1, item, ")"),
            Token::Seq(count) => return self.list("[", count, item, "]"),
            Token::Map(count) => return self.list("{", count, entry, "}"),
            Token::Struct { count, .. } => return self.list("{ ", count, field, " }"),
            Token::Variant {
                name,
                has_value: true,
                ..
            } => return self.list(&format!("{name}("), 1, item, ")"),
            Token::Variant { name, .. } => name.to_owned(),
            Token::Unit => "()".to_owned(),
            Token::None => "None".to_owned(),
            Token::Bool(value) => value.to_string(),
            Token::Unsigned { value, .. } => value.to_string(),
            Token::Signed { value, .. } => value.to_string(),
            Token::F32(value) => format!("{value:?}"),
            Token::F64(value) => format!("{value:?}"),
            Token::Char(value) => format!("{value:?}"),
            Token::Str(text) => format!("{:?}", truncate::start(text, 2 * MAX_LENGTH)),
            Token::Bytes(bytes) | Token::ByteList(bytes) => {
                format!("{:?}", &bytes[..bytes.len().min(MAX_LENGTH)])
            }
        };
        self.text.push_str(&scalar);
        Some(())
    }

    fn list(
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
