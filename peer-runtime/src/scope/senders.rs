//! Lets the mailboxes of a scope catch up with the nodes that may have sent to them.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};

use peer_node::api::mailbox::{CatchUpFuture, MessageSenders};

use super::peers::ScopePeers;
use super::route;
use crate::state::catch_up;

/// The peers of a scope and of its groups. The references are weak, because a mailbox may outlive
/// its scope.
pub(super) struct ScopeSenders(AssertUnwindSafe<Vec<Weak<ScopePeers>>>);

impl ScopeSenders {
    pub(super) fn new<'a>(peers: impl Iterator<Item = &'a Arc<ScopePeers>>) -> Self {
        Self(AssertUnwindSafe(peers.map(Arc::downgrade).collect()))
    }
}

impl MessageSenders for ScopeSenders {
    /// Any node of this process can send to an address. But only the hosts of the scope's own nodes
    /// are asked, so that another test's broken host does not delay this one.
    fn catch_up(&self) -> CatchUpFuture {
        let all_peers = route::current_incarnations();
        let scopes = self.0.iter().filter_map(Weak::upgrade);
        let mut on_other_hosts: Vec<_> = scopes.flat_map(|peers| peers.running_nodes()).collect();
        on_other_hosts.retain(|node| !node.process.is_local());

        Box::pin(async move {
            let all_peers: Vec<_> = all_peers.iter().map(Arc::as_ref).collect();
            catch_up::with_arrived_input(&all_peers).await;
            for node in &on_other_hosts {
                catch_up::with_output(node).await;
            }
        })
    }
}
