//! The guard that ends a peer when it is dropped.

use std::ops::Deref;

use peer_node::block_on;

use super::lifecycle;
use super::peer::Peer;
use crate::state::handle::EndRequester;

/// Stops or kills a peer when it is dropped, and waits until the peer is gone. It dereferences to
/// the [`Peer`].
///
/// A linked peer ends with its test anyway. Use a guard if the peer must end earlier: before the
/// test releases the lock on a fixed port, or before it removes a directory that the peer uses.
///
/// ```
/// use peer::PeerGuard;
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let server = PeerGuard::new(ct_peer!().await?);
/// assert_eq!(server.call(|| 1 + 1, ()).await?, 2);
///
/// let handle = Peer::clone(&server);
/// drop(server);
/// assert_eq!(handle.state(), PeerState::Down(Reason::Stopped));
/// # Ok(()) }
/// ```
///
/// The drop blocks its thread, and works in synchronous and asynchronous code. It ends the current
/// process of the peer, also after a restart, and does nothing to a peer that is already down. It
/// does not excuse a crash. When it returns, the output that libtest captures for a plain test has
/// the peer's last lines.
///
/// # Reports
/// Guards drop before a failing test returns its error. So the state of the peers is recorded before
/// the first drop, and the report shows that state. A `stop` or `kill` in the body of the test
/// records nothing, and so loses the diagnosis of a hang.
///
/// To keep healthy tests fast, stacks are recorded only if the test is known to be failing, or
/// after a sign of a hang: a socket that a server neglects, an unanswered request, a call in flight
/// or an expired `eventually`.
///
/// # Verdicts
/// If the test returns within a second of its last drop, these drops were its teardown. A follower
/// that exits because its leader was dropped first is then only a [warning](crate::Warning::Stop),
/// even if it panics. This lasts until a second after the test has returned.
///
/// A crash signal still fails the test. So does an exit after a drop in the middle of the test, and
/// the report names the drop as a possible reason. In strict mode, a guard excuses nothing, so drop
/// servers in the reverse order of their start, or leave them to the end of the test.
///
/// # A `Drop` of your own
/// Your own `Drop` that calls `stop` or `kill` has the same effects, but only if `peer` finds its
/// symbol on the stack, or the thread is panicking. In a stripped executable, or if the compiler
/// inlines it, it counts as a request in the body of the test, so the follower's exit fails the
/// test. A `PeerGuard` behaves the same in every build: keep one in a field instead.
#[derive(Debug)]
#[must_use = "the peer ends as soon as this guard is dropped"]
pub struct PeerGuard {
    peer: Peer,
    action: DropAction,
}

#[derive(Clone, Copy, Debug)]
enum DropAction {
    Stop,
    Kill,
}

impl PeerGuard {
    /// Returns a guard that ends `peer` as [`Peer::stop`] does. With
    /// [`Shutdown::Close`](crate::Shutdown::Close), its drop does not wait.
    pub fn new(peer: Peer) -> Self {
        Self {
            peer,
            action: DropAction::Stop,
        }
    }

    /// Returns a guard that ends `peer` as [`Peer::kill`] does, for a server that ignores SIGTERM.
    /// A kill can hide a crash that the server has not announced yet.
    pub fn killing(peer: Peer) -> Self {
        Self {
            peer,
            action: DropAction::Kill,
        }
    }
}

impl Deref for PeerGuard {
    type Target = Peer;

    fn deref(&self) -> &Peer {
        &self.peer
    }
}

impl Drop for PeerGuard {
    fn drop(&mut self) {
        let current = self.peer.prepare_to_end(EndRequester::Guard);
        // Both fail if the peer is down or stopping. If it has crashed, its scope reports that.
        let _ = match self.action {
            DropAction::Stop => block_on(lifecycle::stop_process(current)),
            DropAction::Kill => block_on(lifecycle::kill_process(current)),
        };
    }
}
