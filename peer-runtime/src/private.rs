//! Everything that generated code uses. Not public API: it changes without notice.

pub use peer_node::__private::*;

pub use crate::options::{Argument, Connection, Crashes, Displayed, PeerDown, StartOptions};
pub use crate::scope::{ct_peer, ct_peer_name, ct_peer_name_of};
pub use crate::verdicts::warning::Warning;
