//! The kinds of peers.

use super::StartOptions;

/// The kind of program that runs in a peer's process, as determined by the start options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerKind {
    /// A node that runs the origin's own executable, but does not run its `main`.
    Node,
    /// A Rust node that `exec` starts. It runs its own `main`.
    Server,
    /// An Erlang or Elixir node.
    Erlang,
    /// A peer that is not a node, and has the option `ready`.
    Program,
    /// A peer that is not a node and lacks the option `ready`, such as a command-line tool. Its
    /// exit status is treated as its result.
    Tool,
}

impl PeerKind {
    pub(crate) fn from_options(options: &StartOptions) -> Self {
        if options.is_erlang() {
            Self::Erlang
        } else if options.program.is_some() && options.ready.is_some() {
            Self::Program
        } else if options.program.is_some() {
            Self::Tool
        } else if options.exec.is_some() {
            Self::Server
        } else {
            Self::Node
        }
    }

    /// Returns the protocol that this kind of peer speaks on its control connection, or `None` if
    /// the peer is not a node.
    pub(crate) fn dialect(self) -> Option<Dialect> {
        match self {
            Self::Node | Self::Server => Some(Dialect::Rust),
            Self::Erlang => Some(Dialect::Erlang),
            Self::Program | Self::Tool => None,
        }
    }
}

/// The protocol that a node speaks on its control connection. Other peers have no control
/// connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Rust,
    Erlang,
}
