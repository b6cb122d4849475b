//! Asks a process to stop, as specified by the peer's option `shutdown`.

use peer_base::diag::reason::Reason;
use peer_node::protocol::wire::message::{self, ToPeer};

use crate::calls::backtraces;
use crate::options::{Shutdown, Signal};
use crate::state::condition;
use crate::state::identity::Identity;
use crate::state::incarnation::Incarnation;
use crate::verdicts::caveat::{Doubt, Escalation};
use crate::verdicts::ending::{KILLED, deaths_by};

/// The programs that exit with another status than 0 after an orderly stop by SIGTERM.
const HABITS: [(&str, i32); 1] = [("nats-server", 1)];

/// Returns the exits of a healthy process after a stop, besides status 0 and SIGTERM.
pub(super) fn usual_exits(identity: &Identity) -> Vec<Reason> {
    let runs = |program| {
        identity
            .command_line
            .iter()
            .any(|word| names(&word.to_string_lossy(), program))
    };
    let habits = HABITS
        .into_iter()
        .filter(|(program, _)| runs(*program))
        .map(|(_, status)| Reason::Exited(status));
    let of_shutdown = match identity.options.given.shutdown {
        Shutdown::Signal(signal, _) => Some(deaths_by(signal)),
        // A node that loses its origin exits with status 1, or kills its whole process group.
        Shutdown::Close if identity.kind.dialect().is_some() => Some([Reason::Exited(1), KILLED]),
        _ => None,
    };
    habits.chain(of_shutdown.into_iter().flatten()).collect()
}

/// Whether this part of a command line is the path of `program`, or a script that has this path as
/// a word.
fn names(text: &str, program: &str) -> bool {
    text.split([' ', '\n', '"', '\''])
        .any(|word| !word.starts_with('-') && word.rsplit('/').next() == Some(program))
}

/// Asks the process to stop for the reason `why`. Returns whether the request could be sent.
pub(crate) async fn ask(peer: &Incarnation, why: &Reason) -> bool {
    // Resume the node first, because a paused node cannot act on the request.
    peer.undo_pause().await;
    backtraces::fetch_all(peer).await;
    // An ending scope has done this for all its peers, before it stopped the first one.
    if *why != Reason::ScopeEnded {
        condition::await_unheard_work(&[peer]).await;
        condition::come_to_rest(&[peer]).await;
        peer.history.add_stop();
    }
    peer.record_end_request();
    let by_signal = |signal: Signal| {
        peer.console.note(&format!("sent {signal} to stop it"));
        peer.process.signal(peer.identity.os_pid(), signal.number());
        true
    };
    match (
        peer.identity.options.given.shutdown,
        peer.identity.kind.dialect(),
    ) {
        (Shutdown::Close, _) => {
            peer.link.outbox.close();
            true
        }
        (Shutdown::Signal(signal, _), _) => by_signal(signal),
        (_, None) => by_signal(Signal::Term),
        (Shutdown::Halt | Shutdown::HaltWithin(_), _) => {
            peer.link.outbox.send(&message::small(&ToPeer::Halt))
        }
        (Shutdown::Graceful(_), _) => peer.link.outbox.send(&message::small(&ToPeer::Shutdown)),
    }
}

/// Reports that a stop had to be escalated to SIGKILL.
pub(super) fn report_escalation(peer: &Incarnation, why: Escalation) {
    peer.console.note(&format!("{why}: killed"));
    let place = peer.crash_site.explain_hang().map(|hang| hang.text);
    peer.incidents().raise(Doubt::Killed {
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
        let is_nats = |text| names(text, "nats-server");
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
