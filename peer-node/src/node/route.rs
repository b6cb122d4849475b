//! Routes messages: to a mailbox of this process, down to a peer, or up to the origin.
//!
//! An address has three parts. `home` identifies a process, `table` the mailboxes of one scope in
//! that process, and `name` one of those mailboxes. A process that is not the home of a message,
//! and has no peer that is, passes the message on to its own origin.

use std::borrow::Borrow;
use std::panic::Location;
use std::sync::{Arc, OnceLock, Weak};

use peer_base::os;
use peer_base::util::mutex::Mutex;
use serde::Serialize;

use super::runtime::{self, Backpressure};
use super::{changed_values, extension};
use crate::api::codec::Encoding;
use crate::api::mailbox::{
    Address, DeliveryProblem, Mailbox, MailboxMessage, Mailboxes, MessageTarget, ROOT_TABLE_ID,
    ReceiveReporters, own_home_id, with_sent_at,
};
use crate::api::value::message_pack;

/// The mailbox tables of all live scopes in this process.
static MAILBOXES: Mutex<Vec<Weak<Mailboxes>>> = Mutex::new(Vec::new());

/// The mailboxes that belong to the whole process.
pub fn root_mailboxes() -> &'static Arc<Mailboxes> {
    static ROOT: OnceLock<Arc<Mailboxes>> = OnceLock::new();
    ROOT.get_or_init(new_mailboxes)
}

/// Creates the mailbox table of a scope, and makes it reachable by address.
pub fn new_mailboxes() -> Arc<Mailboxes> {
    let reporters = ReceiveReporters {
        changed_value: changed_values::report_in_message,
        unopened_mailbox: |awaited, unopened| {
            extension::get().report_unopened_mailbox(awaited, unopened);
        },
        is_node: || runtime::get().is_some(),
    };
    let mailboxes = Arc::new(Mailboxes::new(os::build_id(), reporters));

    let mut tables = MAILBOXES.lock();
    // The scope of a plain test lives until the process exits, so remove the closed tables, too.
    tables.retain(|table| table.upgrade().is_some_and(|table| !table.is_closed()));
    tables.push(Arc::downgrade(&mailboxes));
    mailboxes
}

fn find_mailboxes(table_id: u64) -> Option<Arc<Mailboxes>> {
    MAILBOXES
        .lock()
        .iter()
        .filter_map(Weak::upgrade)
        .find(|mailboxes| mailboxes.id() == table_id)
}

/// Delivers a message that has arrived over a control connection. A name refers to one of
/// `mailboxes`. An address is routed, because it may be in any process.
pub fn deliver(mailboxes: &Mailboxes, message: MailboxMessage) -> Result<(), DeliveryProblem> {
    match &message.to {
        MessageTarget::Name(_) => mailboxes.put(message),
        // This thread reads the control connection, so it must not wait.
        MessageTarget::Address { .. } | MessageTarget::Term(_) => {
            send(message, Backpressure::Ignore)
        }
    }
}

/// Sends a message to an address. `backpressure` applies if the message goes to the origin. The
/// mailbox is looked for in this process, then in its peers. Otherwise a node passes the message to
/// its origin, and any other process fails.
fn send(message: MailboxMessage, backpressure: Backpressure) -> Result<(), DeliveryProblem> {
    let MessageTarget::Address { home, table, name } = &message.to else {
        return Err(DeliveryProblem::NoAddress);
    };

    if *home == own_home_id() {
        if *table == ROOT_TABLE_ID {
            return root_mailboxes().put(message);
        }
        return match find_mailboxes(*table) {
            Some(mailboxes) => mailboxes.put(message),
            None => Err(DeliveryProblem::ScopeEnded(name.clone())),
        };
    }

    if let Some(result) = extension::get().send_to_peer(*home, &message) {
        return result;
    }

    // The mailbox is in no peer of this process, but the origin may know where it is.
    let Some(node) = runtime::get() else {
        return Err(DeliveryProblem::UnknownAddress(name.clone()));
    };
    node.send_mailbox_message(&message, backpressure);
    Ok(())
}

/// Reports a problem with a message. A node tells its origin of a lost message, so that the test
/// gets a warning. This process reports any other problem itself.
pub(super) fn report_if_undelivered(sent: Result<(), DeliveryProblem>, sent_at: Option<&str>) {
    let Err(problem) = sent else { return };
    match runtime::get() {
        Some(node) if problem.is_loss() => {
            node.report_lost(&with_sent_at(&problem.to_string(), sent_at));
        }
        _ => extension::get().report_undelivered(&problem, sent_at),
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
    match extension::get().mailboxes() {
        Some(scope_mailboxes) => scope_mailboxes.open(name),
        None => root_mailboxes().open(name),
    }
}

/// Sends `message` to the mailbox `name` in the root scope of the node with the id `home`. That
/// node must run the same build as this process.
#[track_caller]
pub fn send_to_root<M: Serialize>(home: u128, name: &str, message: &M) {
    let to = MessageTarget::Address {
        home,
        table: ROOT_TABLE_ID,
        name: name.to_owned(),
    };
    encode_and_send(to, os::build_id(), message);
}

/// Sends `message` to a mailbox whose process has the build id `reader_build`.
#[track_caller]
fn encode_and_send<M: Serialize>(to: MessageTarget, reader_build: u128, message: &M) {
    // A message that leaves a node may pass through the origin, which must know its encoding, too.
    let is_local = matches!(to, MessageTarget::Address { home, .. } if home == own_home_id());
    let forwarder_build = match runtime::get() {
        Some(node) if !is_local && !node.has_erlang_origin() => node.spec.build,
        // No Rust origin passes the message on, so only the reader's build counts.
        _ => reader_build,
    };
    let encoding = Encoding::for_message(reader_build, forwarder_build);

    let sent_at = Location::caller().to_string();
    let result = encode(to, encoding, message, &sent_at)
        .and_then(|encoded| send(encoded, Backpressure::Wait));
    report_if_undelivered(result, Some(&sent_at));
}

pub(super) fn encode<M: Serialize>(
    to: MessageTarget,
    encoding: Encoding,
    message: &M,
    sent_at: &str,
) -> Result<MailboxMessage, DeliveryProblem> {
    let name = to.name().to_owned();
    if encoding == Encoding::MessagePack
        && let Some(change) = message_pack::change_on_writing(message)
    {
        changed_values::report_in_message(&name, &change);
    }

    let mut encoded = MailboxMessage::new(to, encoding, message)
        .map_err(|problem| DeliveryProblem::Codec { name, problem })?;
    encoded.sent_at = Some(sent_at.to_owned());
    Ok(encoded)
}

impl<T: Serialize> Address<T> {
    /// Sends `message` to the mailbox, which may be in this process, in one of its peers, in its
    /// origin, or in another peer of that origin. If the message is lost, the test gets a warning
    /// of the kind `lost`.
    ///
    /// See [`Mailbox`](crate::Mailbox) for an example.
    #[track_caller]
    pub fn send(&self, message: impl Borrow<T>) {
        encode_and_send(self.target(), self.build, message.borrow());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mailboxes_of_ended_scopes_do_not_pile_up() {
        let open = new_mailboxes();
        let closed = new_mailboxes();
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
