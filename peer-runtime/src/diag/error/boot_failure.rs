//! Why a peer did not start. It becomes text only when it is displayed.

use std::fmt;
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;

use super::host_failure::HostFailure;
use crate::diag::reason::Reason;
use crate::util::cargo;
use crate::util::timeouts::display;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BootFailure {
    Spawn(SpawnProblem),
    /// There is no connection to its host.
    Host(HostFailure),
    Down {
        phase: BootPhase,
        reason: Reason,
        /// The last output that explains the reason.
        explanation: Option<String>,
        /// Whether [`Peer::kill`](crate::Peer::kill) ended it.
        by_kill: bool,
        timeout: Duration,
        command_line: String,
        /// A note, if the executable is older than its sources.
        outdated: Option<String>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SpawnProblem {
    /// The origin could not listen for the peer: it had too few descriptors.
    Listen(String),
    /// The program could not be executed. `option` is the start option that names it.
    Execute { option: &'static str, program: String, kind: io::ErrorKind, errno: Option<i32>, error: String },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BootPhase {
    /// The node had not sent its hello. It runs the executable of the option `exec`, or this one.
    Hello { has_exec: bool },
    /// The program of the option `exec` does not know the argument that makes it a node, and complained about it.
    Refused,
    /// The node had sent its hello, and had not reported that it was started.
    Entered { has_exec: bool },
    Ready {
        waited_for: String,
        /// What the last attempt found.
        last: Option<String>,
        /// Why it could never become ready.
        problem: Option<String>,
        /// What to change, if the attempts showed that.
        advice: Option<String>,
    },
    /// A node of Erlang had booted, but could not start for this reason.
    Erlang(String),
    /// A node of Erlang had printed nothing, and had not connected by distribution.
    Joining,
}

impl SpawnProblem {
    pub(crate) fn execute(option: &'static str, program: String, error: &io::Error) -> Self {
        let (kind, errno) = (error.kind(), error.raw_os_error());
        Self::Execute { option, program, kind, errno, error: error.to_string() }
    }

    fn hint(&self) -> String {
        self.known_hint().unwrap_or_else(|| {
            "raise the limit on open files (`ulimit -n`) or processes (`ulimit -u`), or run fewer nodes at once \
            (`PEER_JOBS=N`)"
                .to_owned()
        })
    }

    fn known_hint(&self) -> Option<String> {
        use io::ErrorKind::{ArgumentListTooLong, NotADirectory, NotConnected, NotFound, PermissionDenied, TimedOut};
        let Self::Execute { option, program, kind, errno, .. } = self else { return None };
        let is_program = *option == "program";
        if *kind == NotFound
            && let Some(command) = cargo::build_command(Path::new(program))
        {
            return Some(format!("cargo does not build the programs of other packages: run `{command}`"));
        }
        Some(match kind {
            io::ErrorKind::ResourceBusy if errno.is_none() => {
                "disks need Linux 5.14 on x86_64 or aarch64, and no other seccomp listener above the test; WSL2 has one with \
                 `networkingMode=mirrored`".to_owned()
            }
            NotFound if Path::new(program).exists() => {
                format!("`{program}` exists, but the interpreter in its `#!` line or its dynamic linker does not")
            }
            NotFound if is_program && program.contains(' ') => {
                "put the arguments into `args`: `program: \"redis-server\", args: [\"--port\", \"7000\"]`".to_owned()
            }
            NotFound if *option == "erlang" => {
                "install Erlang (`apt-get install erlang-base`), or set its directory with `Erlang::install`".to_owned()
            }
            NotFound if is_program => "install the program, or set `program` to its path".to_owned(),
            NotFound => "set `exec` to the path of the program; for a program of this package, write \
                `exec: env!(\"CARGO_BIN_EXE_name\")`"
                .to_owned(),
            NotConnected => "`peer` needs a helper process, the keeper: mount `/proc`, or raise `ulimit -u`".to_owned(),
            TimedOut => "send SIGCONT to the keeper, or kill it: the next peer starts a new one".to_owned(),
            NotADirectory => "check the option `current_dir`".to_owned(),
            PermissionDenied => format!("make the program executable: `chmod +x {program}`"),
            ArgumentListTooLong => "shorten `args` or `env`: the operating system limits their total size".to_owned(),
            _ if *errno == Some(Errno::NOEXEC.raw_os_error()) => {
                format!("`{program}` is not a program for this machine; if it is a script, add a `#!` line")
            }
            _ => return None,
        })
    }
}

impl BootFailure {
    pub(crate) fn reason(&self) -> Option<&Reason> {
        match self {
            Self::Spawn(_) | Self::Host(_) => None,
            Self::Down { reason, .. } => Some(reason),
        }
    }

    /// Whether the same start may work a moment later.
    pub(crate) fn is_infrastructure(&self) -> bool {
        match self {
            // The keeper was gone or did not answer. A problem without a known hint means that the machine had no room.
            Self::Spawn(SpawnProblem::Execute {
                kind: io::ErrorKind::NotConnected | io::ErrorKind::TimedOut, ..
            }) => true,
            Self::Spawn(problem) => problem.known_hint().is_none(),
            Self::Host(failure) => failure.is_infrastructure(),
            // An executable that did not call `enter` will not call it next time.
            Self::Down { phase: BootPhase::Hello { has_exec: true }, reason: Reason::BootTimeout, .. } => false,
            Self::Down { reason, .. } => {
                matches!(reason, Reason::BootTimeout | Reason::KeeperLost | Reason::Unheard(_))
            }
        }
    }

    pub(crate) fn hint(&self) -> Option<String> {
        let (phase, reason) = match self {
            Self::Spawn(problem) => return Some(problem.hint()),
            Self::Host(failure) => return failure.hint(),
            Self::Down { phase, reason, .. } => (phase, reason),
        };
        let hint = match (phase, reason) {
            (BootPhase::Ready { problem: Some(_), advice, .. }, _) => advice.as_ref()?,
            (BootPhase::Ready { .. }, Reason::Exited(0)) => {
                "if the program turns itself into a daemon, configure it to stay in the foreground"
            }
            (BootPhase::Ready { advice: Some(advice), .. }, Reason::BootTimeout) => advice,
            (BootPhase::Ready { .. }, Reason::BootTimeout) => "raise `wait_boot`, or correct `ready`",
            (BootPhase::Refused, _) | (_, Reason::NoNode) => {
                "for your own server, make `let _node = peer::node::enter();` the first line of its main, and set \
                `ready`; start any other program with `program`, not `exec`"
            }
            (BootPhase::Entered { has_exec: true }, Reason::BootTimeout) => {
                "its main must call `started()` on the value that `enter_booting()` returned"
            }
            (BootPhase::Joining, Reason::Exited(1)) => {
                "Erlang exits without a message if it needs more than 5s to connect to its origin; if the machine is \
                busy, give tests that start several nodes a `weight`"
            }
            // Other exit statuses and signals are failures of the program itself.
            (BootPhase::Hello { has_exec: true }, Reason::Exited(0) | Reason::BootTimeout) => {
                "it did not call `peer::node::enter()`: make `let _node = peer::node::enter();` the first line of \
                its main; start a program that is not yours with `program`, not `exec`"
            }
            (BootPhase::Hello { has_exec: false } | BootPhase::Entered { has_exec: false }, _) => {
                "set PEER_BOOT_DEBUG=1 to see every step of the boot"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

impl fmt::Display for BootFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (phase, reason, explanation, by_kill, timeout, command_line, outdated) = match self {
            Self::Spawn(SpawnProblem::Listen(error)) => return write!(f, "cannot listen for its connection: {error}"),
            Self::Host(failure) => return failure.fmt(f),
            Self::Spawn(SpawnProblem::Execute { program, error, .. }) => {
                return write!(f, "cannot execute `{program}`: {error}");
            }
            Self::Down { phase, reason, explanation, by_kill, timeout, command_line, outdated } => {
                (phase, reason, explanation, by_kill, display(*timeout), command_line, outdated)
            }
        };
        let (what, when) = match phase {
            BootPhase::Ready { .. } => ("the program", "before it was ready"),
            _ => ("the node", "while booting"),
        };
        match (phase, reason) {
            (BootPhase::Ready { problem: Some(problem), .. }, _) => f.write_str(problem)?,
            (BootPhase::Erlang(problem), _) => f.write_str(problem)?,
            (BootPhase::Ready { waited_for, last, .. }, Reason::BootTimeout) => {
                write!(f, "{what} was not ready within {timeout}: waited for {waited_for}")?;
                last.iter().try_for_each(|last| write!(f, "\n{last}"))?;
            }
            (_, Reason::BootTimeout) => write!(f, "{what} did not start within {timeout}")?,
            (_, Reason::Stopped | Reason::ScopeEnded) => write!(f, "{what} was stopped {when}: {reason}")?,
            _ if *by_kill => write!(f, "{what} was killed {when}: {reason}")?,
            _ => {
                write!(f, "{what} ended {when}: {}", reason.explained(explanation.as_deref()))?;
            }
        }
        if let (Reason::BootTimeout, Some(place)) = (reason, explanation) {
            write!(f, "\n{place}")?;
        }
        write!(f, "\ncommand line: {command_line}")?;
        outdated.iter().try_for_each(|outdated| write!(f, "\n{outdated}"))
    }
}
