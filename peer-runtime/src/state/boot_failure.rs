//! The reasons why a peer did not start. They are stored as data, and formatted only when the error
//! is displayed.

use std::fmt;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::setting;
use peer_base::util::timeouts::format_duration;
use peer_node::diag::error::{DetailedKind, Error, FailedOperation};

use crate::hosts::failure::HostFailure;
use crate::output::exit_explanation::{ExitExplanation, format_exit};
use crate::process::spawn_problem::{SpawnProblem, shortage_hint};

/// The value that [`SLOW_MACHINE_HINT`] advises.
const ADVISED_FACTOR: u32 = 4;
const SLOW_MACHINE_HINT: &str =
    "on a slow machine, PEER_TIMETRAP_FACTOR=4 multiplies this time limit";

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BootFailure {
    Spawn(SpawnProblem),
    /// The peer could not be started on its host.
    Host(HostFailure),
    Down(DownInBoot),
}

/// The facts about a process that was spawned, but went down before its boot was complete.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DownInBoot {
    pub(crate) phase: BootPhase,
    pub(crate) reason: Reason,
    pub(crate) boot_spec_fate: BootSpecFate,
    pub(crate) explanation: Option<ExitExplanation>,
    /// Whether [`Peer::kill`](crate::Peer::kill) ended the process.
    pub(crate) by_kill: bool,
    /// Whether its last output has an error.
    pub(crate) has_logged_error: bool,
    /// The time limit of the boot.
    pub(crate) timeout: Duration,
    pub(crate) command_line: String,
    /// A note, if the executable is older than its sources.
    pub(crate) outdated: Option<String>,
    /// The limit that has refused the process a thread or a child, if its output suggests that.
    pub(crate) reached_limit: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BootPhase {
    /// The node had not sent its `Hello` message. `has_exec` is true if the option `exec` chose
    /// the node's executable, and false if the node runs the origin's executable.
    AwaitingHello { has_exec: bool },
    /// The executable from the option `exec` printed an error about the argument `--peer-node`. An
    /// executable that can run as a node accepts that argument.
    NodeFlagRejected,
    /// The node had sent its `Hello` message, but not its `Started` message.
    AwaitingStarted { has_exec: bool },
    /// The `ready` condition, which `waited_for` describes, was not met yet.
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
    /// An Erlang node from the option `exec` had printed nothing, and was to be controlled over its
    /// standard I/O.
    ErlangBehindWrapper,
}

/// What has become of the boot specification, which the origin writes to a node's standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BootSpecFate {
    Read,
    /// Nothing has read it, although the wrapper in `exec` names an executable that would. The
    /// wrapper has not started that executable, or has not passed its standard input on.
    WithheldByWrapper,
    /// Nothing has read it for an unknown reason, or the origin cannot tell.
    Unknown,
}

impl BootFailure {
    /// Converts this failure into the error that the caller of `start` receives.
    pub(crate) fn into_error(self) -> Error {
        let kind = DetailedKind::BootFailed {
            reason: self.reason().cloned(),
            is_infrastructure: self.is_infrastructure(),
        };
        let error = Error::new(kind, FailedOperation::Start, self.to_string());

        let suspects_load = matches!(&self, Self::Down(down) if down.may_need_time_factor());
        match self.hint() {
            Some(hint) if suspects_load => error.hint(format!("{hint}\n  {SLOW_MACHINE_HINT}")),
            Some(hint) => error.hint(hint),
            None if suspects_load => error.hint(SLOW_MACHINE_HINT),
            None => error,
        }
    }

    fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Spawn(_) | Self::Host(_) => None,
            Self::Down(down) => Some(&down.reason),
        }
    }

    /// Whether the cause may lie in the machine or the network, and not in the test or its program.
    /// Another start could then succeed.
    pub(crate) fn is_infrastructure(&self) -> bool {
        match self {
            Self::Spawn(problem) => problem.is_infrastructure(),
            Self::Host(failure) => failure.is_infrastructure(),
            Self::Down(down) => down.is_infrastructure(),
        }
    }

    pub(crate) fn hint(&self) -> Option<String> {
        match self {
            Self::Spawn(problem) => problem.hint(),
            Self::Host(failure) => failure.hint(),
            Self::Down(down) => down.hint(),
        }
    }
}

impl DownInBoot {
    /// Whether the machine or the network may be to blame, so that another start could succeed.
    fn is_infrastructure(&self) -> bool {
        match self.reason {
            Reason::BootTimeout => {
                // A timeout suggests a slow machine, unless an executable from `exec` sent no
                // hello. That one does not call `peer_node::enter()`, so a retry cannot help.
                let lacks_enter_call = self.phase == BootPhase::AwaitingHello { has_exec: true };
                !lacks_enter_call
            }
            // `Unheard` means that the origin could not read from the peer.
            Reason::KeeperLost | Reason::Unheard(_) => true,
            _ => false,
        }
    }

    /// Whether it may help to follow [`SLOW_MACHINE_HINT`].
    fn may_need_time_factor(&self) -> bool {
        let second = Duration::from_secs(1);
        let is_set_already = setting::extend_limit(second) >= second * ADVISED_FACTOR;
        let may_be_slow = self.reason == Reason::BootTimeout && !self.has_logged_error;
        may_be_slow && self.is_infrastructure() && !is_set_already
    }

    /// Returns advice on what to change, if the phase and the reason suggest any.
    fn hint(&self) -> Option<String> {
        // No hint is needed if the test itself ended the boot.
        if self.by_kill || self.reason == Reason::ScopeEnded {
            return None;
        }
        if let Some(limit) = &self.reached_limit {
            return Some(shortage_hint(limit));
        }
        // If it is known why the program could never become ready, no general hint applies.
        if let BootPhase::AwaitingReady {
            problem: Some(_),
            advice,
            ..
        } = &self.phase
        {
            return advice.clone();
        }

        let hint = match (&self.phase, &self.reason) {
            // The test has stopped the peer. This comes after the check above, because the origin
            // also stops a program whose readiness check cannot run.
            (_, Reason::Stopped) => return None,
            // A program that logs errors is hardly just slow.
            (BootPhase::AwaitingReady { advice: None, .. }, Reason::BootTimeout)
                if self.has_logged_error =>
            {
                return None;
            }
            (BootPhase::AwaitingReady { .. }, Reason::Exited(0)) => {
                "if the program turns itself into a daemon, configure it to stay in the foreground"
            }
            (BootPhase::AwaitingReady { advice, .. }, Reason::BootTimeout) => advice
                .as_deref()
                .unwrap_or("raise `wait_boot`, or correct `ready`"),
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
            (BootPhase::ErlangBehindWrapper, Reason::Exited(0 | 1) | Reason::BootTimeout) => {
                "the node is controlled over its standard input and output, so a wrapper in `exec` \
                 must pass both on, as `docker run -i` does. For a wrapper on this machine that \
                 does not, such as `run_erl`, set `connection: Connection::Tcp(0)`"
            }
            (BootPhase::AwaitingHello { .. }, _)
                if self.boot_spec_fate == BootSpecFate::WithheldByWrapper =>
            {
                "the node has not read its settings, which it gets on standard input with every \
                 connection. Either the wrapper in `exec` did not start it (see the wrapper's \
                 output), or it did not pass its standard input on, as with `run_erl`, \
                 `</dev/null` and `&`"
            }
            // Give these hints only after exit status 0 or a timeout. Any other exit status or a
            // signal means that the executable itself has failed.
            (
                BootPhase::AwaitingHello { has_exec: true },
                Reason::Exited(0) | Reason::BootTimeout,
            ) => {
                if self.boot_spec_fate == BootSpecFate::Read {
                    "the executable did not call `peer_node::enter()`: make \
                     `let _node = peer_node::enter();` the first line of its main. If you cannot \
                     change the executable, start it with `program`, not `exec`"
                } else {
                    "a node must call `peer_node::enter()`: make `let _node = peer_node::enter();` \
                     the first line of its main. If you cannot change the executable, start it \
                     with `program`, not `exec`. If a wrapper starts the node, it must pass its \
                     standard input on"
                }
            }
            (
                BootPhase::AwaitingHello { has_exec: false }
                | BootPhase::AwaitingStarted { has_exec: false },
                _,
            ) if !setting::is_on("PEER_BOOT_DEBUG") => {
                "set PEER_BOOT_DEBUG=1 to see every step of the boot"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }

    /// Writes what has happened to the process.
    fn write_summary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let BootPhase::AwaitingReady {
            problem: Some(problem),
            ..
        }
        | BootPhase::Erlang(problem) = &self.phase
        {
            return f.write_str(problem);
        }

        let (subject, when) = match self.phase {
            BootPhase::AwaitingReady { .. } => ("the program", "before it was ready"),
            _ => ("the node", "while booting"),
        };
        let reason = &self.reason;
        match reason {
            Reason::BootTimeout => self.write_timeout(f, subject),
            Reason::Stopped | Reason::ScopeEnded => {
                write!(f, "{subject} was stopped {when}: {reason}")
            }
            _ if self.by_kill => write!(f, "{subject} was killed {when}: {reason}"),
            _ => {
                let exit = format_exit(reason, self.explanation.as_ref());
                write!(f, "{subject} ended {when}: {exit}")
            }
        }
    }

    fn write_timeout(&self, f: &mut fmt::Formatter<'_>, subject: &str) -> fmt::Result {
        let timeout = format_duration(self.timeout);
        let BootPhase::AwaitingReady {
            waited_for, last, ..
        } = &self.phase
        else {
            return write!(f, "{subject} did not start within {timeout}");
        };

        write!(
            f,
            "{subject} was not ready within {timeout}: waited for {waited_for}"
        )?;
        if let Some(last_check) = last {
            write!(f, "\n{last_check}")?;
        }
        Ok(())
    }
}

impl fmt::Display for BootFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Spawn(SpawnProblem::Listen(shortage)) => {
                write!(
                    f,
                    "cannot listen for its connection: {}",
                    shortage.os_error()
                )
            }
            Self::Spawn(SpawnProblem::Limit { program, shortage }) => {
                write!(f, "cannot execute `{program}`: {}", shortage.os_error())
            }
            Self::Spawn(SpawnProblem::Execute { program, error, .. }) => {
                write!(f, "cannot execute `{program}`: {error}")
            }
            Self::Host(failure) => failure.fmt(f),
            Self::Down(down) => down.fmt(f),
        }
    }
}

impl fmt::Display for DownInBoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_summary(f)?;

        // After a time-out, the explanation says where the process was stuck.
        if self.reason == Reason::BootTimeout
            && let Some(explanation) = &self.explanation
        {
            write!(f, "\n{}", explanation.text)?;
        }

        write!(f, "\ncommand line: {}", self.command_line)?;
        if let Some(outdated) = &self.outdated {
            write!(f, "\n{outdated}")?;
        }
        Ok(())
    }
}
