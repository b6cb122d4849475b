//! The messages between an origin and its keeper: frames over a socket that carries descriptors, too.

use std::ffi::CString;

use serde::{Deserialize, Serialize};

use crate::api::options::Signal;
use crate::os::Intercept;
use crate::os::process_tag::ProcessTag;
pub(crate) use crate::os::tree::{KEEPER, LeakedProcess};
pub(crate) use crate::os::{Exit, Step};

/// The frame limit: more than the arguments and the environment that the kernel takes for one process.
pub(crate) const LIMIT: usize = 64 << 20;
/// Descriptors that come with every [`ToKeeper::Spawn`]: its directory, and its three standard ones.
pub(crate) const DESCRIPTORS: usize = 4;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ToKeeper {
    /// The first message: the pid of the origin, and that of the test runner that the origin must not outlive.
    Keep {
        origin: u32,
        runner: Option<u32>,
    },
    /// Answered with `Spawned`, and after a success with `Exited` and `Gone`.
    Spawn(Spawn),
    Process {
        tag: ProcessTag,
        request: ProcessRequest,
    },
    /// The origin received an interrupt and ends in order. The same interrupt may have ended the runner above it.
    Interrupted,
}

/// A request about a process that was spawned.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ProcessRequest {
    /// SIGKILL for the process and its group. The keeper ends its descendants once it has ended.
    Kill,
    /// A signal for one process: the spawned one, or `pid` below it.
    Signal { pid: u32, signal: Signal },
    /// Stops the process and all its descendants; answered with `Paused`.
    Pause { turn: u32 },
    /// Continues what was paused; answered with `Paused`.
    Resume { turn: u32 },
    /// Continues a process that is held since its spawn.
    Release,
    /// Only for a relay, which answers with `Examined`.
    Examine(Look),
}

/// How much a look for a crash may disturb a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Look {
    /// Stops only a thread that shows a sign of a crash.
    Gentle,
    /// Also stops the running threads of an untraced process for a moment. That can interrupt a system call, so it is for
    /// a process that is about to be ended or paused.
    Thorough,
}

/// Whether a process that has no exit status yet is ending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    Healthy,
    /// There is a sign of a crash, but no proof.
    Suspect,
    /// A thread runs the handler of this crash signal.
    InCrashHandler(i32),
    /// Nothing can keep it from ending.
    Ending,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Spawn {
    pub(crate) tag: ProcessTag,
    /// The socket that holds the name of a peer, until the peer and all its descendants are gone.
    pub(crate) name: Option<Vec<u8>>,
    pub(crate) program: Vec<u8>,
    /// All arguments, including argument 0.
    pub(crate) args: Vec<CString>,
    /// Each `NAME=value`. Serde copies a `CString` at once, and would visit each byte of a `Vec<u8>`.
    pub(crate) env: Vec<CString>,
    /// The umask of the origin, if it is known.
    pub(crate) umask: Option<u32>,
    /// The user chose the directory, so it is an error if the process cannot enter it.
    pub(crate) directory_matters: bool,
    /// On SIGTERM, the process removes what it has created elsewhere. The keeper lets it finish before it ends.
    pub(crate) is_guard: bool,
    /// The keeper stops the process at once. The origin begins to trace it, and then continues it.
    pub(crate) is_held: bool,
    /// The paths of the namespaces that it joins.
    pub(crate) namespaces: Vec<String>,
    pub(crate) intercept: Option<Intercept>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FromKeeper {
    /// The answer to `Spawn`, with the pid.
    Spawned {
        tag: ProcessTag,
        outcome: Result<u32, SpawnFailure>,
    },
    Process {
        tag: ProcessTag,
        event: ProcessEvent,
    },
    /// The keeper cannot start, or cannot continue. Its last message.
    Unable {
        why: String,
    },
}

/// An event of a process that was spawned.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProcessEvent {
    /// The process itself has ended.
    Exited(Exit),
    /// All its descendants have ended, too. The last event.
    Gone { leaked: Vec<LeakedProcess> },
    /// The answer to `Pause` and `Resume`, with an error number if a process could not be stopped or continued.
    Paused { turn: u32, errno: Option<i32> },
    /// Its keeper has failed with this error, and kills it. Takes the place of `Exited`.
    KeeperFailed(String),
    /// The answer to `Examine`.
    Examined { condition: Condition, tracing_remark: Option<String> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SpawnFailure {
    pub(crate) step: Step,
    pub(crate) errno: i32,
}
