//! The kinds of peers.

use crate::api::options::StartOptions;

/// What runs in the process of a peer. The options decide it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerKind {
    /// A node that runs the executable of its origin, without `main`.
    Node,
    /// A Rust node that `exec` starts. It runs its own `main`.
    Server,
    /// A node of Erlang or Elixir.
    Erlang,
    /// A program with the option `ready`.
    Program,
    /// A program without `ready`, such as a command line tool. Its exit status is a result.
    Tool,
}

impl PeerKind {
    pub(super) fn of(options: &StartOptions) -> Self {
        match options {
            StartOptions { erlang: Some(_), .. } => Self::Erlang,
            StartOptions { program: Some(_), ready: Some(_), .. } => Self::Program,
            StartOptions { program: Some(_), .. } => Self::Tool,
            StartOptions { exec: Some(_), .. } => Self::Server,
            _ => Self::Node,
        }
    }

    /// The protocol of its control connection.
    pub(crate) fn dialect(self) -> Option<Dialect> {
        match self {
            Self::Node | Self::Server => Some(Dialect::Rust),
            Self::Erlang => Some(Dialect::Erlang),
            Self::Program | Self::Tool => None,
        }
    }
}

/// What a node speaks on its control connection. A program has no such connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Rust,
    Erlang,
}
