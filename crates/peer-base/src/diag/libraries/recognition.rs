//! The types that say which names imply others, and which name an executable lacks.

use serde::Serialize;

use std::fmt;

/// Whether `path` equals `pattern`, in which one `*` may stand for any text.
pub fn matches_pattern(pattern: &str, path: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => path
            .strip_prefix(start)
            .is_some_and(|rest| rest.ends_with(end)),
        None => path == pattern,
    }
}

/// A private name that an executable lacks, or whose fields have changed, although the executable
/// has the library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct UnrecognisedItem {
    pub loss: EvidenceLoss,
    /// The path of the item. It begins with the name of the library's crate.
    pub path: &'static str,
}

/// What a report lacks if a name is not recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum EvidenceLoss {
    Tasks,
    /// What tasks wait for and what they hold, and therefore deadlocks.
    Waits,
    /// The links from a request to its handler.
    Requests,
    /// Which threads belong to a runtime, and therefore whether they block it.
    Workers,
}

impl fmt::Display for UnrecognisedItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missing = match self.loss {
            EvidenceLoss::Tasks => "async tasks are missing",
            EvidenceLoss::Waits => "deadlocks and waits of async tasks may be missing",
            EvidenceLoss::Requests => "the paths of requests may be missing",
            EvidenceLoss::Workers => "threads that block an async runtime may be missing",
        };

        let path = self.path;
        let library = path.split("::").next().unwrap_or_default();
        write!(
            f,
            "{missing}: `peer` does not recognise this version of {library}, in which `{path}` has \
             changed"
        )
    }
}

/// States that some types always contain a private type, directly or in nested fields.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TypeContainment {
    pub outer: OuterTypes,
    pub inner: UnrecognisedItem,
}

/// Selects the outer types of a [`TypeContainment`].
#[derive(Clone, Copy, Debug, Serialize)]
pub enum OuterTypes {
    /// The types whose path matches one of these patterns.
    Named(&'static [&'static str]),
    /// The types of the inner type's crate that have a field of this type. The inner type itself is
    /// one of them.
    WithField(&'static str),
}

/// States that the types that match a pattern of `outer` contain the private type `path`.
pub(super) const fn contains(
    outer: &'static [&'static str],
    path: &'static str,
    loss: EvidenceLoss,
) -> TypeContainment {
    TypeContainment {
        outer: OuterTypes::Named(outer),
        inner: UnrecognisedItem { loss, path },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_private_modules() {
        assert!(matches_pattern(
            "tokio::*::Sleep",
            "tokio::time::sleep::Sleep"
        ));
        assert!(!matches_pattern(
            "tokio::*::Sleep",
            "tokio::time::sleep::NoSleep"
        ));
        assert!(!matches_pattern(
            "tokio::*::Sleep",
            "tokio_util::time::Sleep"
        ));
        assert!(!matches_pattern("tokio::time", "tokio::time::sleep"));
    }
}
