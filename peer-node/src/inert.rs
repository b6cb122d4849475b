//! What a server can use on Windows. No origin starts a node there, so all of it behaves as in a process that is not one.

mod failure;
mod mailbox;
pub mod node;

pub use failure::{Failure, Result};
pub use mailbox::{Address, Error, Mailbox, mailbox};
pub use peer_macros::__inert_remote as remote;

/// What a server needs: `use peer::prelude::*`.
pub mod prelude {
    pub use std::time::Duration;

    pub use super::{mailbox, remote};
}

#[cfg(feature = "test")]
compile_error!(
    "tests with `peer` need Linux or macOS. In Cargo.toml, move the dev-dependency `peer` below the line\n\n    \
     [target.'cfg(unix)'.dev-dependencies]\n\nand begin each test file that uses it with `#![cfg(unix)]`. \
     A server takes `default-features = false, features = [\"node\"]`, which compiles here."
);
