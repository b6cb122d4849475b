//! Asks a process to stop, as specified by the peer's option `shutdown`.

use peer_base::diag::reason::Reason;
use peer_base::os::exit_reason;
use peer_node::protocol::wire::message::{self, ToPeer};

use crate::calls::node_queries;
use crate::options::{Shutdown, Signal};
use crate::os::process_tree::SignalSender;
use crate::state::exit_detection;
use crate::state::identity::PeerIdentity;
use crate::state::incarnation::Incarnation;
use crate::verdicts::ending::{KILLED_BY_SIGKILL, exits_for_signal};
use crate::verdicts::pending_warning::{StopEscalation, WarningMessage};

/// The programs that exit with another status than 0 after an orderly stop by SIGTERM. The default
/// final stop accepts such a status from any program, but `stop` and `restart` do not.
const KNOWN_STOP_STATUSES: [(&str, i32); 1] = [("nats-server", 1)];

/// Returns the exits of a healthy process after a stop, besides status 0 and SIGTERM.
pub(super) fn usual_exits(identity: &PeerIdentity) -> Vec<Reason> {
    let mut exits = Vec::new();

    for (program, status) in KNOWN_STOP_STATUSES {
        let runs_program = identity
            .command_line
            .iter()
            .any(|word| names_program(&word.to_string_lossy(), program));
        if runs_program {
            exits.push(Reason::Exited(status));
        }
    }

    match identity.options.given.shutdown {
        Shutdown::Signal(signal, _) => exits.extend(exits_for_signal(signal)),
        // A node that loses its origin exits with status 1, or kills its whole process group.
        Shutdown::Close if identity.is_node() => {
            exits.extend([Reason::Exited(1), KILLED_BY_SIGKILL])
        }
        _ => {}
    }

    exits
}

/// Whether this part of a command line is the path of `program`, or a script that has this path as
/// a word.
fn names_program(text: &str, program: &str) -> bool {
    text.split([' ', '\n', '"', '\'']).any(|word| {
        let is_option = word.starts_with('-');
        let file_name = word.rsplit(std::path::is_separator).next();
        !is_option && file_name == Some(program)
    })
}

/// Asks the process to stop for `reason`. Returns whether the request could be sent.
pub(crate) async fn send_stop_request(peer: &Incarnation, reason: &Reason) -> bool {
    // Resume the node first, because a paused node cannot act on the request.
    peer.resume_if_paused().await;
    // Backtraces of panics are fetched on demand, which is impossible after the stop.
    node_queries::fetch_pending_backtraces(peer).await;

    // Let the process finish its work, so that the stop hides no error. An ending scope has
    // already waited for all its peers, before it stopped the first one.
    if *reason != Reason::ScopeEnded {
        exit_detection::wait_for_detached_calls(&[peer]).await;
        exit_detection::wait_until_idle(&[peer]).await;
        peer.activities.add_stop();
    }

    peer.record_end_request();
    let outbox = &peer.link.outbox;
    let is_node = peer.identity.is_node();
    match peer.identity.options.given.shutdown {
        Shutdown::Halt | Shutdown::HaltWithin(_) if is_node => {
            return outbox.send(&message::to_frame(&ToPeer::Halt));
        }
        Shutdown::Graceful(_) if is_node => {
            return outbox.send(&message::to_frame(&ToPeer::Shutdown));
        }
        // A program has no control connection, so it gets SIGTERM instead of a message.
        Shutdown::Halt | Shutdown::HaltWithin(_) | Shutdown::Graceful(_) => {
            send_stop_signal(peer, Signal::Term)
        }
        Shutdown::Signal(signal, _) => send_stop_signal(peer, signal),
        Shutdown::Close => outbox.close(),
    }
    true
}

fn send_stop_signal(peer: &Incarnation, signal: Signal) {
    let request = exit_reason::name_of_request(signal.number());
    peer.console.note(&format!("sent {request} to stop it"));
    peer.process.signal(
        peer.identity.os_pid(),
        signal.number(),
        SignalSender::Origin,
    );
}

/// Reports that a stop had to be escalated to SIGKILL.
pub(super) fn report_escalation(peer: &Incarnation, why: StopEscalation) {
    peer.console.note(&format!("{why}: killed"));
    let place = peer.crash_site.explain_hang().map(|hang| hang.text);
    peer.incidents().raise_warning(WarningMessage::Killed {
        node: peer.identity.name.to_string(),
        why,
        place,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_program_itself_has_its_habit() {
        let is_nats = |text| names_program(text, "nats-server");
        assert_eq!(
            [
                "nats-server",
                "/usr/sbin/nats-server",
                "exec './nats-server' -p 1"
            ]
            .map(is_nats),
            [true; 3]
        );

        let others = [
            "--nats-server-url=x",
            "/src/nats-server/target/client",
            "--url=nats://nats-server",
        ];
        assert_eq!(others.map(is_nats), [false; 3]);
    }
}
