//! Routes messages: to a mailbox of this process, down to a peer, or up to the origin.

use std::sync::{Arc, OnceLock, Weak};

use crate::api::mailbox::{Mailboxes, Message, ROOT, Target, home};
use crate::node;
use crate::origin::{self, Handle, Peer};
use crate::os;
use crate::util::mutex::Mutex;

/// Weak references to all mailbox tables and peers of this process.
static MAILBOXES: Mutex<Vec<Weak<Mailboxes>>> = Mutex::new(Vec::new());
static PEERS: Mutex<Vec<Weak<Handle>>> = Mutex::new(Vec::new());

pub(super) fn root() -> &'static Arc<Mailboxes> {
    static ROOT: OnceLock<Arc<Mailboxes>> = OnceLock::new();
    ROOT.get_or_init(mailboxes)
}

pub(super) fn mailboxes() -> Arc<Mailboxes> {
    let new = Arc::new(Mailboxes::new(os::build_id()));
    let mut all = MAILBOXES.lock();
    all.retain(|mailboxes| mailboxes.strong_count() > 0);
    all.push(Arc::downgrade(&new));
    new
}

pub(super) fn add_peer(peer: &Peer) {
    let mut peers = PEERS.lock();
    peers.retain(|peer| peer.strong_count() > 0);
    let peer = peer.weak();
    // A restarted peer is in the list already.
    if !peers.iter().any(|known| known.ptr_eq(&peer)) {
        peers.push(peer);
    }
}

/// Delivers a message that was sent to the scope that owns `mailboxes`. The error says why the message was dropped.
pub(super) fn deliver(mailboxes: &Mailboxes, message: Message) -> Result<(), String> {
    match &message.to {
        Target::Name(_) => mailboxes.put(message),
        // This runs on the I/O thread, which must not wait.
        _ => send(message, false),
    }
}

/// Sends a message to an address. If `patient` is true, the call may block. The error says why the message was dropped.
pub(super) fn send(message: Message, patient: bool) -> Result<(), String> {
    let Target::Address { home: its_home, table, name } = &message.to else {
        return Err("dropped a message without an address".to_owned());
    };
    if *its_home == home() {
        if *table == ROOT {
            return root().put(message);
        }
        let found = MAILBOXES.lock().iter().filter_map(Weak::upgrade).find(|mailboxes| mailboxes.id() == *table);
        return match found {
            Some(mailboxes) => mailboxes.put(message),
            None => Err(format!("dropped a message for mailbox `{name}`: its scope has ended")),
        };
    }
    let peers: Vec<_> =
        PEERS.lock().iter().filter_map(|peer| Some(Peer::from_handle(peer.upgrade()?).current())).collect();
    match peers.iter().find(|peer| peer.link.home() == Some(*its_home)) {
        Some(peer) => origin::post(peer, &message).map_err(|error| error.to_string()),
        None if node::post_up(&message, patient) => Ok(()),
        None => Err(format!("dropped a message for mailbox `{name}`: unknown address")),
    }
}
