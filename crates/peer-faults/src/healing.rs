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
    let mut pending: PendingFutures<Result<(), Error>> = Vec::new();
    for peer in scope.peer_handles() {
        pending.push(Box::pin(heal_peer(peer, scope.clone())));
    }

    // Wait for all peers, even after an error, and keep the first error.
    let mut result = Ok(());
    while let Some(healed) = io_thread::next_completed(&mut pending).await {
        result = result.and(healed);
    }
    result
}

async fn heal_peer(peer: Peer, scope: Scope) -> Result<(), Error> {
    if peer.handle.has_disk() {
        peer.disk().heal_io().await?;
    }
    if has_changed_clock(&peer) {
        peer.clock().heal().await?;
    }

    if peer.handle.current().lifecycle.was_killed() {
        restart(&peer, &scope).await
    } else if peer.handle.is_paused() {
        peer.resume().await
    } else {
        Ok(())
    }
}

fn has_changed_clock(peer: &Peer) -> bool {
    peer.clock()
        .device("heal")
        .is_ok_and(|clock| NodeClock::of(&**clock).was_changed())
}

async fn restart(peer: &Peer, scope: &Scope) -> Result<(), Error> {
    match peer.restart().await {
        // This is only a warning, because the test may have replaced the peer with another one.
        Err(error) if error.is_name_in_use() => {
            let warning = WarningMessage::NotRestarted(peer.handle.id().name.to_string());
            scope.incidents().raise_warning(warning);
            Ok(())
        }
        restarted => restarted,
    }
}
