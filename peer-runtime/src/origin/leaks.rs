//! The end of a peer's descendants, and which of them are leaks.

use std::sync::Arc;

use super::incarnation::Incarnation;
use super::kind::PeerKind;
use crate::api::owner::PeerEvent;
use crate::diag::leak::Leak;
use crate::protocol::wire::keeper::LeakedProcess;
use crate::util::sanitize;
use crate::util::timeouts::{Deadline, GONE};

/// Processes that an Erlang node starts for itself. They notice its end by themselves.
const HELPERS: [&str; 2] = ["erl_child_setup", "inet_gethost"];

/// Waits until all descendants of the process have ended, and reports the leaked ones. A peer that a signal killed had
/// no time to end its children: then a node leaks only processes outside its process group. A program leaks none, since
/// it may give each process a group of its own. A process that survived SIGKILL is always reported.
pub(super) async fn reap_descendants(peer: &Incarnation, orderly: bool) {
    if !peer.process.has_ended() {
        return;
    }
    let leaked = tokio::select! {
        leaked = peer.process.gone() => leaked,
        () = Deadline::after(GONE).passed() => return peer.console.note("its descendants are still running; is the keeper \
            stopped?"),
    };
    for LeakedProcess { pid, command, ancestors, alive, in_group, .. } in leaked {
        if !(alive || orderly || (!in_group && peer.identity.kind.dialect().is_some())) {
            continue;
        }
        if peer.identity.kind == PeerKind::Erlang && HELPERS.iter().any(|helper| command.contains(helper)) {
            continue;
        }
        let ancestors: String =
            ancestors.iter().map(|(pid, command)| format!(", below os pid {pid} `{command}`")).collect();
        let end = if alive { "could not kill it; does another user own it?" } else { "killed" };
        let node = peer.identity.os_pid();
        report(peer, format!("leaked process {pid} `{command}`{ancestors} of the node (os pid {node}): {end}"));
    }
}

/// Removes the container, pod or job of a peer that is down. A failure is a leak.
pub(crate) async fn remove_host(peer: Arc<Incarnation>) {
    if let Some(stay) = peer.identity.stay()
        && let Err(failure) = stay.try_leave().await
    {
        report(&peer, failure);
    }
}

fn report(peer: &Incarnation, text: String) {
    let text = sanitize::without_cookies(&text);
    peer.console.note(&text);
    peer.event(PeerEvent::Leaked(Leak { node: peer.identity.name.to_string(), text }));
}
