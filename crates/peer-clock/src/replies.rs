//! Finds out whether a node awaits data that takes real time to arrive.
//!
//! A node that waits for a reply is asleep, and so seems to rest. If the server is one of the
//! skipping nodes, that is right: the server either works, or waits for its clock. But a server
//! outside of those clocks needs real time, and a step would let the request time out.
//!
//! - `sockets` finds the connections of the nodes, and tells where each one leads.
//! - `tcp` and `wake_ups` tell what has happened on a connection since the last look.
//! - `exchange` decides for how long a step waits. Nothing tells a slow reply from a long poll, so
//!   `server_record` learns which servers answer.

mod exchange;
mod server_record;
mod sockets;
mod tcp;
mod wake_ups;
mod watch;

pub(crate) use exchange::{Awaited, ReplyLimits};
pub(crate) use server_record::shortened;
pub(crate) use sockets::NodeSockets;
pub(crate) use watch::{ConnectionWatch, WatchResult};
