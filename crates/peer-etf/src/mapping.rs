//! The mapping rules that the serializer and the deserializer share.

use super::reader::{Reader, Token};

// The names of the newtypes that get special treatment in Erlang terms. Other serde formats treat
// them as ordinary newtypes.
pub(super) const ATOM: &str = "peer::erlang::Atom";
pub(super) const CHARLIST: &str = "peer::erlang::Charlist";
pub(super) const NONE_AS_NIL: &str = "peer::erlang::NoneAsNil";
pub(super) const TERM: &str = "peer::erlang::Term";

/// Returns the atom for a variant or struct name: the name in `snake_case`, as serde's `rename_all`
/// writes it. Only `CamelCase` names are converted, so `GET` and `Elixir.Shape` stay unchanged.
pub(super) fn to_snake_case(name: &str) -> impl Iterator<Item = char> {
    let capitals = name.chars().filter(|char| char.is_uppercase()).count();
    let is_camel_case = name.chars().all(char::is_alphanumeric)
        && (capitals == 1 || name.contains(char::is_lowercase));

    // Each character becomes one or two, without an allocation.
    name.char_indices()
        .flat_map(move |(index, char)| {
            let starts_word = is_camel_case && char.is_uppercase();
            if !starts_word {
                [None, Some(char)]
            } else if index == 0 {
                [None, Some(char.to_ascii_lowercase())]
            } else {
                [Some('_'), Some(char.to_ascii_lowercase())]
            }
        })
        .flatten()
}

/// Whether an atom stands for this name of a struct or a variant.
pub(super) fn atom_matches_name(atom: &str, name: &str) -> bool {
    name == atom || to_snake_case(name).eq(atom.chars())
}

/// Whether an atom represents `None`: `undefined` in Erlang, or `nil` in Elixir.
pub(super) fn is_none(atom: &str) -> bool {
    matches!(atom, "undefined" | "nil")
}

/// Whether an encoded value must be wrapped as `{some, Value}`. This is needed if the bare value
/// looks like `None`, or itself has the form `{some, _}`.
pub(super) fn needs_some_wrapper(term: &[u8]) -> bool {
    let mut reader = Reader::new(term);
    match reader.next() {
        Ok(Token::Atom(atom)) => is_none(&atom),
        Ok(Token::Tuple(2)) => reader.atom().is_ok_and(|atom| atom == "some"),
        _ => false,
    }
}
