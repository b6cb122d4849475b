//! The end of a peer's descendants, and which of them are leaks.

use std::sync::Arc;

use super::shared::PeerShared;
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
pub(super) async fn reap_descendants(shared: &PeerShared, orderly: bool) {
    if !shared.process.has_ended() {
        return;
    }
    let leaked = tokio::select! {
        leaked = shared.process.gone() => leaked,
        () = Deadline::after(GONE).passed() => return shared.note("its descendants are still running; is the keeper \
            stopped?"),
    };
    for LeakedProcess { pid, command, ancestors, alive, in_group, .. } in leaked {
        if !(alive || orderly || (!in_group && shared.is_node())) {
            continue;
        }
        if shared.options.is_erlang() && HELPERS.iter().any(|helper| command.contains(helper)) {
            continue;
        }
        let ancestors: String =
            ancestors.iter().map(|(pid, command)| format!(", below os pid {pid} `{command}`")).collect();
        let end = if alive { "could not kill it; does another user own it?" } else { "killed" };
        let node = shared.os_pid();
        report(shared, format!("leaked process {pid} `{command}`{ancestors} of the node (os pid {node}): {end}"));
    }
}

/// Removes the container, pod or job of a peer that is down. A failure is a leak.
pub(crate) async fn remove_host(shared: Arc<PeerShared>) {
    if let Some(stay) = shared.stay()
        && let Err(failure) = stay.try_leave().await
    {
        report(&shared, failure);
    }
}

fn report(shared: &PeerShared, text: String) {
    let text = sanitize::without_cookies(&text);
    shared.note(&text);
    shared.event(PeerEvent::Leaked(Leak { node: shared.name.to_string(), text }));
}
