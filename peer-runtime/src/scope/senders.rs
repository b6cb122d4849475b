//! Lets the mailboxes of a scope catch up with the nodes that may have sent to them.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};

use peer_base::util::io_thread::{self, PendingFutures};
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use peer_node::api::mailbox::{CatchUpFuture, MessageSenders};

use super::peers::ScopePeers;
use super::route;
use crate::calls::node_queries;
use crate::state::catch_up;
use crate::state::peer_state::PeerState;

/// The peers of a scope and of its groups. The references are weak, because a mailbox may outlive
/// its scope.
pub(super) struct ScopeSenders(AssertUnwindSafe<Vec<Weak<ScopePeers>>>);

impl ScopeSenders {
    pub(super) fn new<'a>(peers: impl Iterator<Item = &'a Arc<ScopePeers>>) -> Self {
        Self(AssertUnwindSafe(peers.map(Arc::downgrade).collect()))
    }
}

impl MessageSenders for ScopeSenders {
    /// Any node of this process can send to an address. But only the scope's own nodes and their
    /// hosts are asked, so that another test's broken node does not delay this one.
    fn catch_up(&self) -> CatchUpFuture {
        let mut all_nodes = route::current_incarnations();
        all_nodes.retain(|peer| peer.identity.is_node());

        let mut questions: PendingFutures<()> = Vec::new();
        let scopes = self.0.iter().filter_map(Weak::upgrade);
        for node in scopes.flat_map(|peers| peers.running_nodes()) {
            if !node.process.is_local() {
                questions.push(Box::pin(async move { catch_up::with_output(&node).await }));
            } else if node.link.streams.has_socket() && node.lifecycle.state() == PeerState::Running
            {
                questions.push(Box::pin(async move {
                    node_queries::round_trip(&node, Deadline::after(CALL_TIMEOUT)).await;
                }));
            }
        }

        Box::pin(async move {
            let all_nodes: Vec<_> = all_nodes.iter().map(Arc::as_ref).collect();
            let arrived = catch_up::with_arrived_input(&all_nodes);
            io_thread::within(Deadline::after(CALL_TIMEOUT), arrived).await;

            while io_thread::next_completed(&mut questions).await.is_some() {}
        })
    }
}
