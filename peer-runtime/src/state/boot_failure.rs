//! The reasons why a peer did not start. They are stored as data, and formatted only when the error
//! is displayed.

use std::fmt;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::format_duration;
use peer_node::diag::error::{Error, ErrorKind, FailedOperation};

use crate::hosts::failure::HostFailure;
use crate::output::exit_explanation::{ExitExplanation, format_exit};
use crate::process::spawn_problem::SpawnProblem;

const SLOW_MACHINE_HINT: &str =
    "on a slow machine, PEER_TIMETRAP_FACTOR=4 multiplies this time limit";

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BootFailure {
    Spawn(SpawnProblem),
    /// The peer could not be started on its host.
    Host(HostFailure),
    Down {
        phase: BootPhase,
        reason: Reason,
        explanation: Option<ExitExplanation>,
        /// Whether [`Peer::kill`](crate::Peer::kill) ended the process.
        by_kill: bool,
        timeout: Duration,
        command_line: String,
        /// A note, if the executable is older than its sources.
        outdated: Option<String>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BootPhase {
    /// The node had not sent its `AwaitingHello` message. `has_exec` is true if the option `exec` chose the
    /// node's executable, and false if the node runs the origin's executable.
    AwaitingHello { has_exec: bool },
    /// The executable from the option `exec` printed an error about the argument `--peer-node`. An
    /// executable that can run as a node accepts that argument.
    NodeFlagRejected,
    /// The node had sent its `AwaitingHello` message, but not its `Started` message.
    AwaitingStarted { has_exec: bool },
    AwaitingReady {
        waited_for: String,
        /// The result of the last readiness check.
        last: Option<String>,
        /// The reason why the program could never become ready, if known.
        problem: Option<String>,
        /// Advice on what to change, if the readiness checks revealed it.
        advice: Option<String>,
    },
    /// The Erlang VM had booted, but the node then failed to start. The string gives the reason.
    Erlang(String),
    /// An Erlang node had printed nothing, and had not yet connected to the origin through Erlang
    /// distribution.
    JoiningCluster,
}

impl BootFailure {
    /// Converts this failure into the error that the caller of `start` receives.
    pub(crate) fn into_error(self) -> Error {
        let kind = ErrorKind::BootFailed {
            reason: self.reason().cloned(),
            is_infrastructure: self.is_infrastructure(),
        };
        let may_be_slow = self.reason() == Some(&Reason::BootTimeout) && self.is_infrastructure();
        let hints = self
            .hint()
            .into_iter()
            .chain(may_be_slow.then(|| SLOW_MACHINE_HINT.to_owned()));
        let hint = hints.reduce(|first, second| format!("{first}\n  {second}"));
        hint.into_iter().fold(
            Error::new(kind, FailedOperation::Start, self.to_string()),
            Error::hint,
        )
    }

    fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Spawn(_) | Self::Host(_) => None,
            Self::Down { reason, .. } => Some(reason),
        }
    }

    /// Whether the failure may be transient, so that retrying the start could succeed.
    pub(crate) fn is_infrastructure(&self) -> bool {
        match self {
            Self::Spawn(problem) => problem.is_infrastructure(),
            Self::Host(failure) => failure.is_infrastructure(),
            // This time-out is not transient: the executable did not call `enter`, and will not
            // call it on a retry either.
            Self::Down {
                phase: BootPhase::AwaitingHello { has_exec: true },
                reason: Reason::BootTimeout,
                ..
            } => false,
            Self::Down { reason, .. } => {
                matches!(
                    reason,
                    Reason::BootTimeout | Reason::KeeperLost | Reason::Unheard(_)
                )
            }
        }
    }

    pub(crate) fn hint(&self) -> Option<String> {
        let (phase, reason) = match self {
            Self::Spawn(problem) => return problem.hint(),
            Self::Host(failure) => return failure.hint(),
            // No hint is needed, because the test itself ended the boot.
            Self::Down { by_kill: true, .. }
            | Self::Down {
                reason: Reason::ScopeEnded,
                ..
            } => return None,
            Self::Down { phase, reason, .. } => (phase, reason),
        };
        let hint = match (phase, reason) {
            (
                BootPhase::AwaitingReady {
                    problem: Some(_),
                    advice,
                    ..
                },
                _,
            ) => advice.as_ref()?,
            (_, Reason::Stopped) => return None,
            (BootPhase::AwaitingReady { .. }, Reason::Exited(0)) => {
                "if the program turns itself into a daemon, configure it to stay in the foreground"
            }
            (
                BootPhase::AwaitingReady {
                    advice: Some(advice),
                    ..
                },
                Reason::BootTimeout,
            ) => advice,
            (BootPhase::AwaitingReady { .. }, Reason::BootTimeout) => {
                "raise `wait_boot`, or correct `ready`"
            }
            (BootPhase::NodeFlagRejected, _) | (_, Reason::NoNode) => {
                "for your own server, make `let _node = peer_node::enter();` the first line of its \
                 main, and set `ready`. If the executable is not yours, start it with `program`, \
                 not `exec`"
            }
            (BootPhase::AwaitingStarted { has_exec: true }, Reason::BootTimeout) => {
                "the program's main must call `started()` on the value that `enter_booting()` \
                 returned"
            }
            (BootPhase::JoiningCluster, Reason::Exited(1)) => {
                "Erlang exits without a message if it needs more than 5s to connect to the process \
                 that started it; if the machine is busy, set `weight` on tests that start several \
                 nodes, so that fewer tests run at once"
            }
            // Give this hint only after exit status 0 or a timeout. Any other exit status or a
            // signal means that the executable itself has failed.
            (
                BootPhase::AwaitingHello { has_exec: true },
                Reason::Exited(0) | Reason::BootTimeout,
            ) => {
                "the executable did not call `peer_node::enter()`: make \
                 `let _node = peer_node::enter();` the first line of its main. If you cannot \
                 change the executable, start it with `program`, not `exec`"
            }
            (
                BootPhase::AwaitingHello { has_exec: false }
                | BootPhase::AwaitingStarted { has_exec: false },
                _,
            ) => "set PEER_BOOT_DEBUG=1 to see every step of the boot",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

impl fmt::Display for BootFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (phase, reason, explanation, by_kill, timeout, command_line, outdated) = match self {
            Self::Spawn(SpawnProblem::Listen(error)) => {
                return write!(f, "cannot listen for its connection: {error}");
            }
            Self::Host(failure) => return failure.fmt(f),
            Self::Spawn(SpawnProblem::Execute { program, error, .. }) => {
                return write!(f, "cannot execute `{program}`: {error}");
            }
            Self::Down {
                phase,
                reason,
                explanation,
                by_kill,
                timeout,
                command_line,
                outdated,
            } => (
                phase,
                reason,
                explanation,
                by_kill,
                format_duration(*timeout),
                command_line,
                outdated,
            ),
        };
        let (what, when) = match phase {
            BootPhase::AwaitingReady { .. } => ("the program", "before it was ready"),
            _ => ("the node", "while booting"),
        };
        match (phase, reason) {
            (
                BootPhase::AwaitingReady {
                    problem: Some(problem),
                    ..
                },
                _,
            ) => f.write_str(problem)?,
            (BootPhase::Erlang(problem), _) => f.write_str(problem)?,
            (
                BootPhase::AwaitingReady {
                    waited_for, last, ..
                },
                Reason::BootTimeout,
            ) => {
                write!(
                    f,
                    "{what} was not ready within {timeout}: waited for {waited_for}"
                )?;
                last.iter().try_for_each(|last| write!(f, "\n{last}"))?;
            }
            (_, Reason::BootTimeout) => write!(f, "{what} did not start within {timeout}")?,
            (_, Reason::Stopped | Reason::ScopeEnded) => {
                write!(f, "{what} was stopped {when}: {reason}")?
            }
            _ if *by_kill => write!(f, "{what} was killed {when}: {reason}")?,
            _ => {
                write!(
                    f,
                    "{what} ended {when}: {}",
                    format_exit(reason, explanation.as_ref())
                )?;
            }
        }
        if let (Reason::BootTimeout, Some(place)) = (reason, explanation) {
            write!(f, "\n{}", place.text)?;
        }
        write!(f, "\ncommand line: {command_line}")?;
        outdated
            .iter()
            .try_for_each(|outdated| write!(f, "\n{outdated}"))
    }
}
