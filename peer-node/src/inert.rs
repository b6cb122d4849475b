//! What a server can use on Windows. No origin starts a node there, so all of it behaves as in a process that is not one.

mod failure;
mod mailbox;
mod node;

pub use failure::{Failure, Result};
pub use mailbox::{Address, Error, Mailbox, mailbox};
pub use node::{Node, Origin, addr, args, enter, enter_booting, halt, ip, is_node, name, on_stop, origin, stopping};
pub use peer_macros::__inert_remote as remote;
