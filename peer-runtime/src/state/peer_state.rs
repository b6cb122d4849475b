//! The states of a peer.

use std::fmt;

use peer_base::diag::reason::Reason;

/// The state of a peer, which [`Peer::state`](crate::Peer::state) returns.
///
/// Mirrors OTP's `peer_state()`. A peer is `Booting` until it has started, and then `Running`. It
/// is `Down` as soon as the first reason for going down is recorded.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!().await?;
/// assert_eq!(peer.state(), PeerState::Running);
/// peer.stop().await?;
/// assert_eq!(peer.state(), PeerState::Down(Reason::Stopped));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// The process was spawned, but the peer has not finished starting.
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
