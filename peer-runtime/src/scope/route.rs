//! Finds the peer of this process to which a message is addressed.

use std::sync::{Arc, Weak};

use peer_base::util::mutex::Mutex;
use peer_node::api::mailbox::{DeliveryProblem, MailboxMessage};

use crate::calls::{connection, lost_errors, send};
use crate::control::peer::Peer;
use crate::state::handle::PeerHandle;
use crate::state::incarnation::Incarnation;

/// The peers of this process that are still in use.
static PEERS: Mutex<Vec<Weak<PeerHandle>>> = Mutex::new(Vec::new());

pub(super) fn add_peer(peer: &Peer) {
    let mut peers = PEERS.lock();
    peers.retain(|known| known.strong_count() > 0);
    let added = peer.downgrade();
    // A restarted peer is in the list already.
    if !peers.iter().any(|known| known.ptr_eq(&added)) {
        peers.push(added);
    }
}

/// Returns the current process of each peer that is still in use.
pub(super) fn current_incarnations() -> Vec<Arc<Incarnation>> {
    PEERS
        .lock()
        .iter()
        .filter_map(|peer| Some(Peer::from_handle(peer.upgrade()?).current()))
        .collect()
}

/// Sends `message` to the peer that `home` identifies. `home` is the part of a mailbox address that
/// names the owning process. Returns `None` if there never was such a peer.
pub(crate) fn send_to_peer(
    home: u128,
    message: &MailboxMessage,
) -> Option<Result<(), DeliveryProblem>> {
    let peers = current_incarnations();
    let Some(peer) = peers.iter().find(|peer| peer.link.home_id() == Some(home)) else {
        let was_once_a_peer = connection::is_known_mailbox_home(home);
        if !was_once_a_peer {
            return None;
        }
        let mailbox = message.to.name().to_owned();
        return Some(Err(DeliveryProblem::NodeEnded(mailbox)));
    };

    // A failed send is recorded with the peer, so the caller has nothing to report.
    if let Err(error) = send::encoded_message(peer, message) {
        lost_errors::record_unsent(peer, &error, message.sent_at.as_deref());
    }
    Some(Ok(()))
}
