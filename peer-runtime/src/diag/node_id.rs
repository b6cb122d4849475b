//! Which node a piece of evidence is about.

use std::fmt;
use std::sync::Arc;

/// A node of a test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeId {
    /// The name without the host, as consoles and JSON files have it.
    pub(crate) name: Arc<str>,
    /// What the source of the test calls it, such as `nodes[1]`.
    pub(crate) label: Option<Arc<str>>,
}

impl NodeId {
    /// A node of which only the name is known.
    pub(crate) fn named(name: &str) -> Self {
        Self { name: name.into(), label: None }
    }

    /// The label, or else the name.
    pub(crate) fn shown(&self) -> &str {
        self.label.as_ref().unwrap_or(&self.name)
    }
}

/// Formats the label, or else the name, in backquotes.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.shown())
    }
}
