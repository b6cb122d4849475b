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
pub(super) fn snake(name: &str) -> impl Iterator<Item = char> {
    let capitals = name.chars().filter(|char| char.is_uppercase()).count();
    let is_camel = name.chars().all(char::is_alphanumeric)
        && (capitals == 1 || name.contains(char::is_lowercase));
    name.char_indices().flat_map(move |(at, char)| {
        let is_word = is_camel && char.is_uppercase();
        let char = if is_word {
            char.to_ascii_lowercase()
        } else {
            char
        };
        (is_word && at > 0).then_some('_').into_iter().chain([char])
    })
}

/// Whether an atom stands for this name of a struct or a variant.
pub(super) fn is_name(name: &str, atom: &str) -> bool {
    name == atom || snake(name).eq(atom.chars())
}

/// Whether an atom represents `None`: `undefined` in Erlang, or `nil` in Elixir.
pub(super) fn is_none(atom: &str) -> bool {
    matches!(atom, "undefined" | "nil")
}

/// Whether an encoded value must be wrapped as `{some, Value}`. This is needed if the bare value
/// looks like `None`, or itself has the form `{some, _}`.
pub(super) fn needs_some(term: &[u8]) -> bool {
    let mut reader = Reader::new(term);
    match reader.next() {
        Ok(Token::Atom(atom)) => is_none(&atom),
        Ok(Token::Tuple(2)) => reader.atom().is_ok_and(|atom| atom == "some"),
        _ => false,
    }
}
