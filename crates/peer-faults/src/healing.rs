//! Ends all faults of a scope.

use peer_base::util::io_thread::{self, PendingFutures};
use peer_node::diag::error::Error;
use peer_runtime::control::peer::Peer;
use peer_runtime::scope::{self, Scope};
use peer_runtime::verdicts::pending_warning::WarningMessage;

use super::clock::NodeClock;
use super::network::Net;

/// Heals the network and the peers of the current scope. Leaves the peers of its groups alone,
/// which other tests share.
pub(crate) async fn heal_all() -> Result<(), Error> {
    let scope = scope::scope();
    if let Some(net) = Net::current() {
        net.heal().await?;
    }
    // Heal the peers concurrently, because a node may not become ready without the others.
    let peers = scope.peer_handles().into_iter();
    let mut pending: PendingFutures<Result<(), Error>> = peers
        .map(|peer| Box::pin(heal(peer, scope.clone())) as _)
        .collect();
    let mut result = Ok(());
    while let Some(healed) = io_thread::next_completed(&mut pending).await {
        result = result.and(healed);
    }
    result
}

async fn heal(peer: Peer, scope: Scope) -> Result<(), Error> {
    if peer.handle.has_disk() {
        peer.disk().heal_io().await?;
    }
    if peer
        .clock()
        .device("heal")
        .is_ok_and(|clock| NodeClock::of(&**clock).was_changed())
    {
        peer.clock().heal().await?;
    }
    if peer.handle.current().lifecycle.was_killed() {
        match peer.restart().await {
            // This is no error, because the test may have replaced the peer with another one.
            Err(error) if error.is_name_in_use() => {
                scope
                    .incidents()
                    .raise_warning(WarningMessage::NotRestarted(
                        peer.handle.id().name.to_string(),
                    ));
                Ok(())
            }
            restarted => restarted,
        }
    } else if peer.handle.is_paused() {
        peer.resume().await
    } else {
        Ok(())
    }
}
