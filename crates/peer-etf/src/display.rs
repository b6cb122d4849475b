//! Shows terms as Erlang's shell does, in one line.

use std::fmt::{self, Display, Formatter, Write};

use peer_base::text::{secrets, truncate};

use super::big_integer;
use super::reader::Reader;
use super::value::{Atom, Pairs, Pid, Reference, Term};

/// The maximum number of bytes of a printed term in an error message.
const MAX_SHOWN_BYTES: usize = 200;

/// Erlang's reserved words. An atom with one of these names must be quoted.
const RESERVED_WORDS: [&str; 29] = [
    "after", "and", "andalso", "band", "begin", "bnot", "bor", "bsl", "bsr", "bxor", "case",
    "catch", "cond", "div", "else", "end", "fun", "if", "let", "maybe", "not", "of", "or",
    "orelse", "receive", "rem", "try", "when", "xor",
];

/// Formats the first term in `bytes` for an error message, and truncates long output.
pub(super) fn format_for_error(bytes: &[u8]) -> String {
    let term = match Reader::new(bytes).skip().and_then(Term::decode) {
        Ok(term) => term,
        Err(error) => return error.to_string(),
    };

    let mut output = LimitedText(String::new());
    let result = write!(output, "{term}");
    let LimitedText(text) = output;

    if result.is_err() || text.len() > MAX_SHOWN_BYTES {
        format!("{}...", truncate::prefix(&text, MAX_SHOWN_BYTES))
    } else {
        text
    }
}

/// A writer that fails when it is full, so that a huge term is not formatted to its end.
///
/// It keeps somewhat more than [`MAX_SHOWN_BYTES`], so that a secret which crosses that limit is
/// still complete when the text is cut.
struct LimitedText(String);

impl Write for LimitedText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let room = MAX_SHOWN_BYTES + secrets::CUT_CONTEXT_BYTES - self.0.len();
        let kept = truncate::prefix(text, room);
        self.0.push_str(kept);

        if kept.len() < text.len() {
            Err(fmt::Error)
        } else {
            Ok(())
        }
    }
}

impl Display for Atom {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let name = self.as_str();
        let is_plain = name.starts_with(|char: char| char.is_ascii_lowercase())
            && name
                .chars()
                .all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '@'))
            && !RESERVED_WORDS.contains(&name);
        if is_plain {
            f.write_str(name)
        } else {
            write_quoted(f, name, '\'')
        }
    }
}

fn write_quoted(f: &mut Formatter<'_>, text: &str, quote: char) -> fmt::Result {
    f.write_char(quote)?;
    for char in text.chars() {
        match char {
            '\n' => f.write_str("\\n")?,
            '\t' => f.write_str("\\t")?,
            '\r' => f.write_str("\\r")?,
            '\u{1b}' => f.write_str("\\e")?,
            char if char == quote || char == '\\' => write!(f, "\\{char}")?,
            char if char.is_control() => write!(f, "\\x{{{:X}}}", u32::from(char))?,
            char => f.write_char(char)?,
        }
    }
    f.write_char(quote)
}

/// Returns whether a character may appear in a term that is shown as a string.
fn is_printable(char: char) -> bool {
    !char.is_control()
        || matches!(
            char,
            '\n' | '\t' | '\r' | '\u{1b}' | '\u{8}' | '\u{b}' | '\u{c}'
        )
}

/// Writes the items with commas between them.
fn write_items<T: Display>(f: &mut Formatter<'_>, items: &[T]) -> fmt::Result {
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            f.write_char(',')?;
        }
        write!(f, "{item}")?;
    }
    Ok(())
}

/// Writes the pairs with commas between them, and with `operator` within each.
fn write_pairs<K: Display>(
    f: &mut Formatter<'_>,
    pairs: &[(K, Term)],
    operator: &str,
) -> fmt::Result {
    for (index, (key, value)) in pairs.iter().enumerate() {
        if index > 0 {
            f.write_char(',')?;
        }
        write!(f, "{key} {operator} {value}")?;
    }
    Ok(())
}

impl Display for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Atom(atom) => atom.fmt(f),
            Self::Integer(number) => number.fmt(f),
            Self::BigInteger {
                is_negative,
                digits,
            } => write_big_integer(f, *is_negative, digits),
            Self::Float(number) => write_float(f, *number),
            Self::Binary(bytes) => write_binary(f, bytes),
            Self::Bits(bytes, bits) => write_bitstring(f, bytes, *bits),
            Self::Tuple(items) => {
                f.write_char('{')?;
                write_items(f, items)?;
                f.write_char('}')
            }
            Self::List(items) => match as_printable_string(items) {
                Some(text) => write_quoted(f, &text, '"'),
                None => {
                    f.write_char('[')?;
                    write_items(f, items)?;
                    f.write_char(']')
                }
            },
            Self::ImproperList(items, tail) => {
                f.write_char('[')?;
                write_items(f, items)?;
                write!(f, "|{tail}]")
            }
            Self::Map(Pairs(pairs)) => {
                f.write_str("#{")?;
                write_pairs(f, pairs, "=>")?;
                f.write_char('}')
            }
            Self::Pid(pid) => write!(f, "<{}.{}.{}>", pid.node.as_str(), pid.id, pid.serial),
            Self::Port(node, id, _) => write!(f, "#Port<{}.{id}>", node.as_str()),
            Self::Reference(reference) => {
                write!(f, "#Ref<{}", reference.node.as_str())?;
                for number in reference.numbers.iter().rev() {
                    write!(f, ".{number}")?;
                }
                f.write_char('>')
            }
            Self::Record { name, fields, .. } => {
                let (module, record) = &**name;
                write!(f, "#{module}:{record}{{")?;
                write_pairs(f, fields, "=")?;
                f.write_char('}')
            }
            Self::Function(_) => f.write_str("#Fun<>"),
        }
    }
}

/// Returns a list as a string if it is not empty and all its items are printable Latin-1
/// characters.
fn as_printable_string(items: &[Term]) -> Option<String> {
    if items.is_empty() {
        return None;
    }
    items.iter().map(as_printable_char).collect()
}

fn as_printable_char(item: &Term) -> Option<char> {
    let Term::Integer(code) = item else {
        return None;
    };
    let char = char::from(u8::try_from(*code).ok()?);
    is_printable(char).then_some(char)
}

/// Writes a big integer. A value that does not fit in an `i128` is shown in Erlang's hexadecimal
/// syntax.
fn write_big_integer(f: &mut Formatter<'_>, is_negative: bool, digits: &[u8]) -> fmt::Result {
    if let Some(number) = big_integer::to_i128(is_negative, digits) {
        return number.fmt(f);
    }

    f.write_str(if is_negative { "-16#" } else { "16#" })?;
    let (most_significant, others) = digits.split_last().unwrap_or((&0, &[]));
    write!(f, "{most_significant:X}")?;
    for digit in others.iter().rev() {
        write!(f, "{digit:02X}")?;
    }
    Ok(())
}

fn write_float(f: &mut Formatter<'_>, number: f64) -> fmt::Result {
    let text = format!("{number:?}");
    match text.split_once('e') {
        // Erlang requires a decimal point before an exponent.
        Some((digits, exponent)) if !digits.contains('.') => write!(f, "{digits}.0e{exponent}"),
        _ => f.write_str(&text),
    }
}

/// Writes a binary as text if it is printable UTF-8, and as numbers otherwise.
fn write_binary(f: &mut Formatter<'_>, bytes: &[u8]) -> fmt::Result {
    f.write_str("<<")?;
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && text.chars().all(is_printable) => {
            write_quoted(f, text, '"')?;
            if !text.is_ascii() {
                f.write_str("/utf8")?;
            }
        }
        _ => write_items(f, bytes)?,
    }
    f.write_str(">>")
}

/// Writes a bitstring. The used bits of its last byte are the highest ones.
fn write_bitstring(f: &mut Formatter<'_>, bytes: &[u8], bits_in_last_byte: u8) -> fmt::Result {
    f.write_str("<<")?;
    if let Some((last, whole_bytes)) = bytes.split_last() {
        for byte in whole_bytes {
            write!(f, "{byte},")?;
        }
        // A user can construct a `Term` with any number of bits.
        let bits = bits_in_last_byte.clamp(1, 8);
        write!(f, "{}:{bits}", last >> (8 - bits))?;
    }
    f.write_str(">>")
}

// `Debug` uses Erlang's syntax, too, so that a failed `assert_eq!` shows terms as Erlang would.

impl fmt::Debug for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl fmt::Debug for Atom {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(&Term::Pid(self.clone()), f)
    }
}

impl fmt::Debug for Reference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(&Term::Reference(self.clone()), f)
    }
}

impl fmt::Debug for Pairs {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(&Term::Map(self.clone()), f)
    }
}
