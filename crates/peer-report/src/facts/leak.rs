//! Leaks: processes and other resources that have outlived their peer.

use std::fmt;

/// A resource that outlived its peer. It is either a process, which the keeper then killed, or a
/// container, pod or job that could not be removed.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Leak {
    /// The name of the peer.
    pub node: String,
    /// The description without the name of the peer, for the peer's console.
    pub text: String,
}

impl fmt::Display for Leak {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.node, self.text)
    }
}
