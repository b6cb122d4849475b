//! The error of a peer that went down before it had started.

use std::time::Duration;

use super::describe::command_line;
use super::readiness::Readiness;
use super::shared::PeerShared;
use crate::diag::error::{BootFailure, BootPhase, Error};
use crate::diag::reason::Reason;
use crate::process::launch;
use crate::util::cargo;

/// `readiness` is the condition that did not hold yet.
pub(super) fn boot_error(
    shared: &PeerShared,
    readiness: Option<&Readiness>,
    reason: &Reason,
    timeout: Duration,
) -> Error {
    let has_exec = shared.options.exec.is_some() && !shared.options.is_erlang();
    let phase = match readiness.filter(|_| !shared.is_node() || shared.hello.get().is_some()) {
        Some(readiness) => readiness.phase(),
        None if shared.options.is_erlang()
            && shared.options.connection.is_distribution()
            && shared.tail().is_empty() =>
        {
            BootPhase::Joining
        }
        None if shared.hello.get().is_some() => BootPhase::Entered { has_exec },
        None if has_exec && shared.tail().contains(launch::FLAG) => BootPhase::Refused,
        None => BootPhase::Hello { has_exec },
    };
    let phase = shared.erlang.boot_problem().map_or(phase, BootPhase::Erlang);
    let (reason, by_kill, command_line) = (reason.clone(), shared.faults.killed_for(reason), command_line(shared));
    let explanation = shared.explanation(&reason);
    let outdated = cargo::outdated(&shared.command_line);
    let failure = BootFailure::Down { phase, reason, explanation, by_kill, timeout, command_line, outdated };
    Error::boot_failed(failure).on(shared.node()).output(shared.tail())
}
