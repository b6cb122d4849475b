//! Waits for a peer's descendant processes to exit, and decides which of them were leaked.

use std::sync::Arc;

use peer_base::text::{sanitize, truncate};
use peer_base::util::timeouts::{DESCENDANTS_EXIT_TIMEOUT, Deadline, EXIT_REPORT_TIMEOUT};
use peer_base::util::{interrupt, io_thread};
use peer_keeper::wire::LeakedProcess;
use peer_report::facts::leak::Leak;

use crate::options::peer_kind::PeerKind;
use crate::state::incarnation::Incarnation;
use crate::verdicts::incident::Incident;

/// Helper processes that an Erlang node starts for itself. They detect the node's exit on their
/// own, so they are not leaks.
const ERLANG_HELPERS: [&str; 2] = ["erl_child_setup", "inet_gethost"];

/// The longest command line that is reported, in bytes.
const MAX_COMMAND_BYTES: usize = 300;

/// Waits until all descendants of the process have exited, and reports the leaked ones. Returns
/// whether it named any.
///
/// A peer that was killed by a signal (`orderly` is false) had no time to stop its children, so
/// fewer descendants count as leaks. For a killed node, only the descendants outside its process
/// group count. For a killed peer that is not a node, no descendants count, because such a program
/// may put each child in a separate process group. A process that survived SIGKILL is always
/// reported.
pub(super) async fn reap_descendants(peer: &Incarnation, orderly: bool) -> bool {
    if !peer.process.has_ended() {
        return false;
    }
    let leaked = match peer.process.is_local() {
        true => {
            io_thread::within(
                Deadline::after(DESCENDANTS_EXIT_TIMEOUT),
                peer.process.gone(),
            )
            .await
        }
        false => interrupt::within(EXIT_REPORT_TIMEOUT, peer.process.gone()).await,
    };
    let Some(leaked) = leaked else {
        // The relay does not know of the interrupt, and may only be symbolizing a crash.
        if !peer.process.is_local() && interrupt::has_happened() {
            return false;
        }
        let text = "processes that this peer started are still running; check whether peer's \
                    supervisor process (the keeper) is stopped";
        report(peer, text.to_owned());
        return false;
    };
    let mut has_leaked = false;
    for LeakedProcess {
        pid,
        command,
        ancestors,
        alive,
        in_group,
        ..
    } in leaked
    {
        if !(alive || orderly || (!in_group && peer.identity.kind.dialect().is_some())) {
            continue;
        }
        if peer.identity.kind == PeerKind::Erlang
            && ERLANG_HELPERS.iter().any(|helper| command.contains(helper))
        {
            continue;
        }
        let ancestors: String = ancestors
            .iter()
            .map(|(pid, command)| format!(", below os pid {pid} `{}`", truncate_command(command)))
            .collect();
        let end = if alive {
            "`peer` could not kill it, perhaps because another user owns it"
        } else {
            "killed"
        };
        let command = truncate_command(&command);
        let node = peer.identity.os_pid();
        report(
            peer,
            format!(
                "leaked process {pid} `{command}`{ancestors} of the node (os pid {node}): {end}"
            ),
        );
        has_leaked = true;
    }
    has_leaked
}

fn truncate_command(command: &str) -> String {
    if command.len() <= MAX_COMMAND_BYTES {
        return command.to_owned();
    }
    format!("{}…", truncate::prefix(command, MAX_COMMAND_BYTES))
}

/// Removes the container, pod or job of a peer that is down. If the removal fails, reports a leak.
pub(crate) async fn remove_host(peer: Arc<Incarnation>) {
    if let Some(lease) = peer.identity.host_lease()
        && let Err(failure) = lease.try_release().await
    {
        report(&peer, failure);
    }
}

pub(crate) fn report(peer: &Incarnation, text: String) {
    let text = sanitize::without_cookies(&text);
    peer.console.note(&text);
    peer.incidents().add(Incident::Leak(Leak {
        node: peer.identity.name.to_string(),
        text,
    }));
}
