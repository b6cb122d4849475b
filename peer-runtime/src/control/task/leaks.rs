//! Waits for a peer's descendant processes to exit, and decides which of them were leaked.

use std::sync::Arc;

use peer_base::text::{sanitize, truncate};
use peer_base::util::timeouts::{
    DESCENDANTS_EXIT_TIMEOUT, Deadline, EXIT_REPORT_TIMEOUT, SIGKILL_TIMEOUT, format_duration,
};
use peer_base::util::{interrupt, io_thread};
use peer_keeper::wire::{LeakedAncestor, LeakedProcess};
use peer_report::facts::leak::Leak;

use crate::options::peer_kind::PeerKind;
use crate::state::incarnation::Incarnation;
use crate::state::machine::ExitManner;
use crate::verdicts::incident::Incident;

/// Helper processes that an Erlang node starts for itself. They detect the node's exit on their
/// own, so they are not leaks.
const ERLANG_HELPERS: [&str; 2] = ["erl_child_setup", "inet_gethost"];

/// The longest command line that is reported, in bytes.
const MAX_COMMAND_BYTES: usize = 300;

/// Waits until all descendants of the process have exited, and reports the leaked ones. Returns
/// whether it named any.
pub(super) async fn wait_and_report_leaks(peer: &Incarnation, manner: ExitManner) -> bool {
    // The origin has given up on a process that did not exit after SIGKILL.
    if !peer.process.has_ended() {
        return false;
    }

    // The wait for another host is longer, so an interrupt such as Ctrl-C must shorten it.
    let descendants = if peer.process.is_local() {
        let deadline = Deadline::after(DESCENDANTS_EXIT_TIMEOUT);
        io_thread::within(deadline, peer.process.gone()).await
    } else {
        interrupt::within(EXIT_REPORT_TIMEOUT, peer.process.gone()).await
    };
    let Some(descendants) = descendants else {
        report_silent_keeper(peer);
        return false;
    };

    let mut has_leaked = false;
    for descendant in &descendants {
        if is_leak(descendant, peer.identity.kind, manner) {
            report(peer, describe_leak(descendant, peer.identity.os_pid()));
            has_leaked = true;
        }
    }
    has_leaked
}

/// Reports that the keeper has not confirmed the end of the descendants in time.
fn report_silent_keeper(peer: &Incarnation) {
    // An interrupt shortens the wait for a relay. The relay does not know of that interrupt, and
    // may only be symbolizing a crash.
    if !peer.process.is_local() && interrupt::has_happened() {
        return;
    }

    let text = "processes that this peer started are still running; check whether peer's \
                supervisor process (the keeper) is stopped";
    report(peer, text.to_owned());
}

/// Whether a descendant that has outlived its peer counts as a leak.
fn is_leak(descendant: &LeakedProcess, kind: PeerKind, manner: ExitManner) -> bool {
    let is_erlang_helper = kind == PeerKind::Erlang
        && ERLANG_HELPERS
            .iter()
            .any(|helper| descendant.command.contains(helper));
    if is_erlang_helper {
        return false;
    }

    // A descendant that has survived SIGKILL always counts. So does every descendant of a peer that
    // had the time to stop its children.
    if descendant.alive || manner == ExitManner::Orderly {
        return true;
    }

    // A peer that was killed by a signal had no time to stop its children. For a node, only the
    // descendants outside its process group count. For another program, no descendants count,
    // because it may put each child in a separate process group.
    let is_node = kind.dialect().is_some();
    is_node && !descendant.in_group
}

fn describe_leak(leaked: &LeakedProcess, node_pid: u32) -> String {
    let pid = leaked.pid;
    let command = truncate_command(&leaked.command);
    let ancestors: String = leaked
        .ancestors
        .iter()
        .map(|LeakedAncestor { pid, command }| {
            format!(", below os pid {pid} `{}`", truncate_command(command))
        })
        .collect();
    let fate = if leaked.alive {
        "`peer` could not kill it, perhaps because another user owns it"
    } else {
        "killed"
    };

    format!("leaked process {pid} `{command}`{ancestors} of the node (os pid {node_pid}): {fate}")
}

fn truncate_command(command: &str) -> String {
    if command.len() <= MAX_COMMAND_BYTES {
        return command.to_owned();
    }
    format!("{}…", truncate::prefix(command, MAX_COMMAND_BYTES))
}

/// Reports that the peer's own process has not exited after SIGKILL, if it runs on this machine.
pub(super) fn report_survivor(peer: &Incarnation) {
    if !peer.process.is_local() {
        return;
    }

    let text = format!(
        "os pid {} was still there {} after it was killed; another user may own the process, or \
         its parent (peer's supervisor process) may be stopped",
        peer.process.pid,
        format_duration(SIGKILL_TIMEOUT)
    );
    report(peer, text);
}

/// Removes the container, pod or job of a peer that is down. If the removal fails, reports a leak.
pub(crate) async fn remove_host(peer: Arc<Incarnation>) {
    if let Some(lease) = peer.identity.host_lease()
        && let Err(failure) = lease.try_release().await
    {
        report(&peer, failure);
    }
}

/// Records a leak, with any Erlang cookie removed from the command lines in `text`.
pub(crate) fn report(peer: &Incarnation, text: String) {
    let text = sanitize::without_cookies(&text);
    peer.console.note(&text);
    peer.incidents().add(Incident::Leak(Leak {
        node: peer.identity.name.to_string(),
        text,
    }));
}
