//! Short constructors for the terms that an Erlang caller receives.

use std::borrow::Cow;

use crate::term::{Atom, Charlist, Term};

pub(super) fn atom(name: impl Into<Cow<'static, str>>) -> Term {
    Term::Atom(Atom::new(name))
}

pub(super) fn pair(first: Term, second: Term) -> Term {
    Term::Tuple(vec![first, second])
}

pub(super) fn binary(text: &str) -> Term {
    Term::Binary(text.as_bytes().to_vec())
}

/// An Erlang string, which is a list of characters.
pub(super) fn string(text: &str) -> Term {
    Term::new(&Charlist::new(text)).unwrap_or_else(|_| Term::List(Vec::new()))
}

/// An integer. A number that does not fit becomes `i64::MAX`.
pub(super) fn integer(number: impl TryInto<i64>) -> Term {
    Term::Integer(number.try_into().unwrap_or(i64::MAX))
}
