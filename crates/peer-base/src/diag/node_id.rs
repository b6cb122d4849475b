//! Identifies a node in diagnostics.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A node of a test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId {
    /// The node name without the host, as it appears in consoles and JSON files.
    pub name: Arc<str>,
    /// The name that the test's source code uses for the node, such as `nodes[1]`.
    pub label: Option<Arc<str>>,
}

impl NodeId {
    /// Creates an id with a name and no label.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.into(),
            label: None,
        }
    }

    /// The label, or else the name.
    pub fn display_name(&self) -> &str {
        self.label.as_ref().unwrap_or(&self.name)
    }
}

// Deriving the traits would enable serde's feature `rc` for all of the user's crates.
impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (&*self.name, self.label.as_deref()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (name, label) = <(String, Option<String>)>::deserialize(deserializer)?;
        Ok(Self {
            name: name.into(),
            label: label.map(Into::into),
        })
    }
}

/// Formats the label, or else the name, in backquotes.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.display_name())
    }
}
