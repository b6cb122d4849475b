//! Routes messages: to a mailbox of this process, down to a peer, or up to the origin.

use std::borrow::Borrow;
use std::sync::{Arc, OnceLock, Weak};

use peer_base::os;
use peer_base::util::mutex::Mutex;
use serde::Serialize;

use super::{extension, runtime};
use crate::api::codec::Encoding;
use crate::api::mailbox::{
    Address, DeliveryProblem, Mailbox, MailboxMessage, Mailboxes, MessageTarget, ROOT_TABLE_ID,
    own_home_id,
};

/// The mailbox tables of all live scopes in this process.
static MAILBOXES: Mutex<Vec<Weak<Mailboxes>>> = Mutex::new(Vec::new());

pub fn root_mailboxes() -> &'static Arc<Mailboxes> {
    static ROOT: OnceLock<Arc<Mailboxes>> = OnceLock::new();
    ROOT.get_or_init(new_mailboxes)
}

pub fn new_mailboxes() -> Arc<Mailboxes> {
    let new = Arc::new(Mailboxes::new(os::build_id()));
    let mut all = MAILBOXES.lock();
    // The scope of a plain test lives until the process exits, so remove the closed tables, too.
    all.retain(|mailboxes| {
        mailboxes
            .upgrade()
            .is_some_and(|mailboxes| !mailboxes.is_closed())
    });
    all.push(Arc::downgrade(&new));
    new
}

/// Delivers a message that was sent to the scope that owns `mailboxes`.
pub fn deliver(mailboxes: &Mailboxes, message: MailboxMessage) -> Result<(), DeliveryProblem> {
    match &message.to {
        MessageTarget::Name(_) => mailboxes.put(message),
        // This runs on the I/O thread, which must not wait.
        _ => send(message, false),
    }
}

/// Sends a message to an address. This function may block only if `patient` is true.
fn send(message: MailboxMessage, patient: bool) -> Result<(), DeliveryProblem> {
    let MessageTarget::Address {
        home: its_home,
        table,
        name,
    } = &message.to
    else {
        return Err(DeliveryProblem::NoAddress);
    };
    if *its_home == own_home_id() {
        if *table == ROOT_TABLE_ID {
            return root_mailboxes().put(message);
        }
        let found = MAILBOXES
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .find(|mailboxes| mailboxes.id() == *table);
        return match found {
            Some(mailboxes) => mailboxes.put(message),
            None => Err(DeliveryProblem::ScopeEnded(name.clone())),
        };
    }
    match extension::get().send_to_peer(*its_home, &message) {
        Some(sent) => sent,
        None => {
            let unknown = || DeliveryProblem::UnknownAddress(name.clone());
            runtime::get()
                .map(|node| node.send_mailbox_message(&message, patient))
                .ok_or_else(unknown)
        }
    }
}

/// Reports a problem with a message to the test.
pub(super) fn report_if_undelivered(sent: Result<(), DeliveryProblem>) {
    let Err(problem) = sent else { return };
    match runtime::get() {
        Some(node) if problem.is_loss() => node.report_lost(&problem.to_string()),
        _ => extension::get().report_undelivered(&problem),
    }
}

/// Opens the mailbox `name`. The mailbox belongs to the current scope. In a node, it belongs to the
/// node.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let inbox = peer::mailbox::<u32>("inbox");
/// inbox.address().send(7);
/// assert_eq!(inbox.recv().await?, 7);
/// # Ok(()) }
/// ```
pub fn mailbox<T>(name: &str) -> Mailbox<T> {
    extension::get()
        .mailboxes()
        .as_ref()
        .unwrap_or_else(|| root_mailboxes())
        .open(name)
}

/// Sends `message` to the mailbox `name` in the root scope of the node with the id `home`. That
/// node must run the same build as this process.
pub fn send_to_root<M: Serialize>(home: u128, name: &str, message: &M) {
    let to = MessageTarget::Address {
        home,
        table: ROOT_TABLE_ID,
        name: name.to_owned(),
    };
    encode_and_send(to, os::build_id(), message);
}

/// Sends `message` to a mailbox whose process has the build id `build`.
fn encode_and_send<M: Serialize>(to: MessageTarget, build: u128, message: &M) {
    let is_local =
        matches!(to, MessageTarget::Address { home: its_home, .. } if its_home == own_home_id());
    let relay = match runtime::get() {
        Some(node) if !is_local && node.erlang.is_none() => node.spec.build,
        _ => build,
    };
    let encoded = encode(to, Encoding::for_message(build, relay), message);
    report_if_undelivered(encoded.and_then(|message| send(message, true)));
}

pub(super) fn encode<M: Serialize>(
    to: MessageTarget,
    encoding: Encoding,
    message: &M,
) -> Result<MailboxMessage, DeliveryProblem> {
    let name = to.name().to_owned();
    MailboxMessage::new(to, encoding, message)
        .map_err(|problem| DeliveryProblem::Codec { name, problem })
}

impl<T: Serialize> Address<T> {
    /// Sends `message` to the mailbox, which may be in this process, in one of its peers, in its
    /// origin, or in another peer of that origin. If the message is lost, the test gets a warning
    /// of the kind `lost`.
    ///
    /// See [`Mailbox`](crate::Mailbox) for an example.
    pub fn send(&self, message: impl Borrow<T>) {
        encode_and_send(self.target(), self.build, message.borrow());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mailboxes_of_ended_scopes_do_not_pile_up() {
        let [open, closed] = [new_mailboxes(), new_mailboxes()];
        closed.close("the test ended");
        let _next = new_mailboxes();
        let is_listed = |table| {
            MAILBOXES
                .lock()
                .iter()
                .any(|listed| listed.as_ptr() == Arc::as_ptr(table))
        };
        assert!(is_listed(&open) && !is_listed(&closed));
    }
}
