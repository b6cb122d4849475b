//! Finds the peer of this process to which a message is addressed.

use std::sync::Weak;

use peer_base::util::mutex::Mutex;
use peer_node::api::mailbox::{DeliveryProblem, Message};

use crate::calls::{connection, lost, send};
use crate::control::peer::Peer;
use crate::state::handle::Handle;

/// The peers of this process that are still in use.
static PEERS: Mutex<Vec<Weak<Handle>>> = Mutex::new(Vec::new());

pub(super) fn add_peer(peer: &Peer) {
    let mut peers = PEERS.lock();
    peers.retain(|peer| peer.strong_count() > 0);
    let peer = peer.weak();
    // A restarted peer is in the list already.
    if !peers.iter().any(|known| known.ptr_eq(&peer)) {
        peers.push(peer);
    }
}

/// Sends `message` to the peer that `home` identifies. `home` is the part of a mailbox address that
/// names the owning process. Returns `None` if there never was such a peer.
pub(crate) fn send_to_peer(home: u128, message: &Message) -> Option<Result<(), DeliveryProblem>> {
    let peers: Vec<_> = PEERS
        .lock()
        .iter()
        .filter_map(|peer| Some(Peer::from_handle(peer.upgrade()?).current()))
        .collect();
    let name = message.to.name();
    let Some(peer) = peers.iter().find(|peer| peer.link.home() == Some(home)) else {
        return connection::has_greeted(home)
            .then(|| Err(DeliveryProblem::NodeEnded(name.to_owned())));
    };

    if let Err(error) = send::post(peer, message) {
        lost::unsent(peer, &error);
    }
    Some(Ok(()))
}
