//! The states of a peer.

use std::fmt;

use crate::diag::reason::Reason;

/// The state of a peer, which [`Peer::state`](crate::Peer::state) returns.
///
/// Mirrors OTP's `peer_state()`. A peer is booting until it has started, then running, and down from the first reason
/// on.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = peer::start(()).await?;
/// assert_eq!(peer.state(), PeerState::Running);
/// peer.stop().await?;
/// assert_eq!(peer.state(), PeerState::Down(Reason::Stopped));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// The process is spawned, and has not started yet.
    Booting,
    /// Started, and connected to its origin.
    Running,
    /// Down, for this reason.
    Down(Reason),
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Booting => f.write_str("booting"),
            Self::Running => f.write_str("running"),
            Self::Down(reason) => write!(f, "down: {reason}"),
        }
    }
}
