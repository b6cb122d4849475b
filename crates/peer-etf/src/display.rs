//! Shows terms as Erlang's shell does, in one line.

use std::fmt::{self, Display, Formatter, Write};

use peer_base::text::{secrets, truncate};

use super::reader::{Reader, magnitude, signed};
use super::value::{Atom, Pairs, Pid, Reference, Term};

/// The maximum number of bytes of a printed term in an error message.
const SHOWN: usize = 200;

/// Erlang's reserved words. An atom with one of these names must be quoted.
const RESERVED: [&str; 29] = [
    "after", "and", "andalso", "band", "begin", "bnot", "bor", "bsl", "bsr", "bxor", "case",
    "catch", "cond", "div", "else", "end", "fun", "if", "let", "maybe", "not", "of", "or",
    "orelse", "receive", "rem", "try", "when", "xor",
];

/// Formats the first term in `bytes` for an error message, and truncates long output.
pub(super) fn shown(bytes: &[u8]) -> String {
    /// A writer that keeps only the first `SHOWN` bytes, and the rest of a secret among them.
    struct Short(String);
    impl Write for Short {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            let start = truncate::prefix(text, SHOWN + secrets::CUT_CONTEXT_BYTES - self.0.len());
            self.0.push_str(start);
            if start.len() < text.len() {
                Err(fmt::Error)
            } else {
                Ok(())
            }
        }
    }
    let term = match Reader::new(bytes).skip().and_then(Term::decode) {
        Ok(term) => term,
        Err(problem) => return problem.to_string(),
    };
    let mut short = Short(String::new());
    if write!(short, "{term}").is_err() || short.0.len() > SHOWN {
        return format!("{}...", truncate::prefix(&short.0, SHOWN));
    }
    short.0
}

impl Display for Atom {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let name = self.as_str();
        let is_plain = name.starts_with(|char: char| char.is_ascii_lowercase())
            && name
                .chars()
                .all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '@'))
            && !RESERVED.contains(&name);
        if is_plain {
            f.write_str(name)
        } else {
            quoted(f, name.chars(), '\'')
        }
    }
}

fn quoted(f: &mut Formatter<'_>, text: impl Iterator<Item = char>, quote: char) -> fmt::Result {
    f.write_char(quote)?;
    for char in text {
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

fn is_printable(char: char) -> bool {
    !char.is_control()
        || matches!(
            char,
            '\n' | '\t' | '\r' | '\u{1b}' | '\u{8}' | '\u{b}' | '\u{c}'
        )
}

fn list<T: Display>(f: &mut Formatter<'_>, items: impl IntoIterator<Item = T>) -> fmt::Result {
    for (at, item) in items.into_iter().enumerate() {
        if at > 0 {
            f.write_char(',')?;
        }
        write!(f, "{item}")?;
    }
    Ok(())
}

/// Returns the list as a string if it is not empty and all its items are printable Latin-1
/// characters.
fn text(items: &[Term]) -> Option<String> {
    let char = |item: &Term| match item {
        Term::Integer(char) => u8::try_from(*char)
            .ok()
            .map(char::from)
            .filter(|char| is_printable(*char)),
        _ => None,
    };
    if items.is_empty() {
        None
    } else {
        items.iter().map(char).collect()
    }
}

impl Display for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Atom(atom) => atom.fmt(f),
            Self::Integer(number) => number.fmt(f),
            Self::BigInteger {
                is_negative,
                digits,
            } => big(f, *is_negative, digits),
            Self::Float(number) => match format!("{number:?}").split_once('e') {
                // Erlang requires a decimal point before an exponent.
                Some((digits, exponent)) if !digits.contains('.') => {
                    write!(f, "{digits}.0e{exponent}")
                }
                _ => write!(f, "{number:?}"),
            },
            Self::Binary(bytes) => {
                f.write_str("<<")?;
                match std::str::from_utf8(bytes) {
                    Ok(text) if !text.is_empty() && text.chars().all(is_printable) => {
                        quoted(f, text.chars(), '"')?;
                        f.write_str(if text.is_ascii() { "" } else { "/utf8" })?;
                    }
                    _ => list(f, bytes)?,
                }
                f.write_str(">>")
            }
            Self::Bits(bytes, bits) => {
                f.write_str("<<")?;
                if let Some((last, bytes)) = bytes.split_last() {
                    bytes.iter().try_for_each(|byte| write!(f, "{byte},"))?;
                    let bits = (*bits).clamp(1, 8);
                    write!(f, "{}:{bits}", last >> (8 - bits))?;
                }
                f.write_str(">>")
            }
            Self::Tuple(items) => {
                f.write_char('{')?;
                list(f, items)?;
                f.write_char('}')
            }
            Self::List(items) => match text(items) {
                Some(text) => quoted(f, text.chars(), '"'),
                None => {
                    f.write_char('[')?;
                    list(f, items)?;
                    f.write_char(']')
                }
            },
            Self::ImproperList(items, tail) => {
                f.write_char('[')?;
                list(f, items)?;
                write!(f, "|{tail}]")
            }
            Self::Map(Pairs(pairs)) => {
                f.write_str("#{")?;
                for (at, (key, value)) in pairs.iter().enumerate() {
                    write!(f, "{}{key} => {value}", if at > 0 { "," } else { "" })?;
                }
                f.write_char('}')
            }
            Self::Pid(pid) => write!(f, "<{}.{}.{}>", pid.node.as_str(), pid.id, pid.serial),
            Self::Port(node, id, _) => write!(f, "#Port<{}.{id}>", node.as_str()),
            Self::Reference(reference) => {
                write!(f, "#Ref<{}", reference.node.as_str())?;
                reference
                    .numbers
                    .iter()
                    .rev()
                    .try_for_each(|number| write!(f, ".{number}"))?;
                f.write_char('>')
            }
            Self::Record { name, fields, .. } => {
                write!(f, "#{}:{}{{", name.0, name.1)?;
                for (at, (field, value)) in fields.iter().enumerate() {
                    write!(f, "{}{field} = {value}", if at > 0 { "," } else { "" })?;
                }
                f.write_char('}')
            }
            Self::Function(_) => f.write_str("#Fun<>"),
        }
    }
}

/// Implements `Debug` with Erlang's syntax, so that a failed `assert_eq!` shows terms as Erlang
/// would.
macro_rules! debug_as_term {
    ($($name:ident as $this:ident => $shown:expr),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
                let $this = self;
                Display::fmt($shown, f)
            }
        }
    )*};
}

debug_as_term! {
    Term as term => term,
    Atom as atom => atom,
    Pid as pid => &Term::Pid(pid.clone()),
    Reference as reference => &Term::Reference(reference.clone()),
    Pairs as pairs => &Term::Map(pairs.clone())
}

/// Formats a big integer. A value that does not fit in an `i128` is shown in Erlang's hexadecimal
/// syntax.
fn big(f: &mut Formatter<'_>, is_negative: bool, digits: &[u8]) -> fmt::Result {
    match magnitude(digits).and_then(|magnitude| signed(is_negative, magnitude)) {
        Some(number) => number.fmt(f),
        None => {
            f.write_str(if is_negative { "-16#" } else { "16#" })?;
            let (last, rest) = digits.split_last().unwrap_or((&0, &[]));
            write!(f, "{last:X}")?;
            rest.iter()
                .rev()
                .try_for_each(|digit| write!(f, "{digit:02X}"))
        }
    }
}
