//! Reports the result of a boot to the code that waits for it.

use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::setting;
use peer_base::util::timeouts::BOOT_TIMEOUT;
use peer_node::diag::error::Error;
use peer_report::foreign::log_lines::{LogLevel, ParsedLine};
use tokio::sync::oneshot;

use crate::options::peer_kind::PeerKind;
use crate::options::{BootNotify, Connection};
use crate::os::reached_limit;
use crate::process::launch;
use crate::readiness::ReadinessMonitor;
use crate::snapshot::quoted_command_line;
use crate::state::boot_failure::{BootFailure, BootPhase, BootSpecFate, DownInBoot};
use crate::state::incarnation::Incarnation;
use crate::util::cargo;
use crate::verdicts::ending::ProcessEnding;

/// How programs report `EAGAIN` from `fork` or `pthread_create`, in lower case: the C library, dash,
/// Python, Java and Go.
const REFUSED_TASK_PHRASES: [&str; 5] = [
    "resource temporarily unavailable",
    "cannot fork",
    "can't start new thread",
    "unable to create native thread",
    "failed to create new os thread",
];

/// How many of the last lines are searched for those phrases. A backtrace may follow the message.
const SEARCHED_LINES: usize = 100;

/// Who receives the result of a boot, as the option `wait_boot` says.
pub(crate) enum BootWaiter {
    /// The future of a start or a restart.
    Start {
        sender: oneshot::Sender<Result<(), Error>>,
        timeout: Duration,
    },
    Notify(BootNotify),
}

impl BootWaiter {
    /// The time limit of the boot, as extended by the settings of the run.
    pub(crate) fn timeout(&self) -> Duration {
        setting::extend_limit(match self {
            Self::Start { timeout, .. } => *timeout,
            Self::Notify(_) => BOOT_TIMEOUT,
        })
    }

    pub(crate) fn succeed(self, peer: &Incarnation) {
        self.send(peer, Ok(peer.identity.node()));
    }

    /// Reports a failed boot. `readiness` is the `ready` condition that was still unmet, if any.
    pub(super) fn fail(
        self,
        peer: &Incarnation,
        readiness: Option<&ReadinessMonitor>,
        reason: &Reason,
        boot_spec_fate: BootSpecFate,
    ) {
        // After a time-out, the origin may have sent requests to find out the server's protocol.
        // Prefer the output from before those.
        let output = readiness
            .and_then(ReadinessMonitor::undisturbed_output)
            .unwrap_or_else(|| peer.console.last_lines());
        let is_error = |line: &str| ParsedLine::parse(line).level == LogLevel::Error;

        let failure = BootFailure::Down(DownInBoot {
            phase: reached_phase(peer, readiness, reason),
            reason: reason.clone(),
            boot_spec_fate,
            explanation: peer.explanation(reason),
            by_kill: peer
                .lifecycle
                .ending
                .get()
                .is_some_and(ProcessEnding::is_by_kill),
            has_logged_error: output.lines().any(is_error),
            timeout: self.timeout(),
            command_line: quoted_command_line(peer),
            outdated: cargo::outdated_warning(&peer.identity.command_line),
            reached_limit: find_reached_limit(peer),
        });

        let mut error = failure.into_error().on(peer.identity.node()).output(output);
        if let Some(hint) = readiness.and_then(|readiness| readiness.port_hint(peer)) {
            error = error.hint(hint);
        }

        peer.incidents().record_failed_start(&error);
        self.send(peer, Err(error));
    }

    /// A successful `outcome` holds the full name of the node.
    fn send(self, peer: &Incarnation, outcome: Result<String, Error>) {
        match self {
            Self::Start { sender, .. } => {
                // The send fails if the `Start` future was dropped, which has also killed the peer.
                let _ = sender.send(outcome.map(|_| ()));
            }
            Self::Notify(notify) => {
                let name = peer.identity.options.given.name.as_deref();
                notify.send(name.unwrap_or_default(), outcome);
            }
        }
    }
}

/// Describes the limit on processes and threads, if the output of the peer says that it could not
/// create one. A local peer shares those limits with this process.
fn find_reached_limit(peer: &Incarnation) -> Option<String> {
    // A node of this executable has printed the limit itself.
    if !peer.process.is_local() || peer.identity.kind == PeerKind::Node {
        return None;
    }

    // Leave out the notes about leaked children, which can displace the peer's own last lines.
    let tail = peer.console.tail_without_notes();
    let output = tail.last_lines(SEARCHED_LINES).to_lowercase();
    if !REFUSED_TASK_PHRASES.iter().any(|it| output.contains(it)) {
        return None;
    }
    reached_limit::find_for_tasks().map(|limit| limit.to_string())
}

/// Returns the phase that the boot had reached when it failed.
fn reached_phase(
    peer: &Incarnation,
    readiness: Option<&ReadinessMonitor>,
    reason: &Reason,
) -> BootPhase {
    if let Some(problem) = peer.erlang.boot_problem() {
        return BootPhase::Erlang(problem);
    }

    let kind = peer.identity.kind;
    let has_hello = peer.link.hello.get().is_some();
    let is_program = !peer.identity.is_node();
    // An unmet `ready` condition is not to blame while a node has not even sent its hello.
    if let Some(readiness) = readiness
        && (has_hello || is_program)
    {
        return readiness.boot_phase();
    }

    let output = peer.console.last_lines();
    let has_exec = kind == PeerKind::Server;
    if let Some(phase) = phase_of_silent_erlang_node(peer, reason) {
        phase
    } else if has_hello {
        BootPhase::AwaitingStarted { has_exec }
    } else if has_exec && output.contains(launch::NODE_FLAG_NAME) {
        // An executable that prints this flag is complaining about an unknown argument.
        BootPhase::NodeFlagRejected
    } else {
        BootPhase::AwaitingHello { has_exec }
    }
}

/// Returns the phase of an Erlang node that has printed nothing, if its connection suggests one.
fn phase_of_silent_erlang_node(peer: &Incarnation, reason: &Reason) -> Option<BootPhase> {
    let output = peer.console.tail_without_notes().last_lines(1);
    if peer.identity.kind != PeerKind::Erlang || !output.is_empty() {
        return None;
    }

    let options = &peer.identity.options;
    if options.connection.is_distribution() {
        return Some(BootPhase::JoiningCluster);
    }

    let is_starting_applications = *reason == Reason::BootTimeout && peer.erlang.has_booted();
    let is_wrapped = options.exec.is_some() && options.connection == Connection::StandardIo;
    (is_wrapped && !is_starting_applications).then_some(BootPhase::ErlangBehindWrapper)
}
