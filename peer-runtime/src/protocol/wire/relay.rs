//! The messages between an origin and its relay on another host. One stream carries all processes there: requests,
//! events, and the bytes of their pipes.

use std::ffi::OsString;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::keeper::{ProcessEvent, ProcessRequest};
use crate::diag::crash_report::CrashReport;
use crate::util::files::{FetchedFile, Placed};

/// The argument that makes a process a relay.
pub(crate) const RELAY: &str = "--peer-relay=1";
/// The argument of the first process of a container. It adds its libraries to the library path, and becomes the relay.
pub(crate) const PORTABLE_RELAY: &str = "--peer-relay=portable";
/// A file system in each container, for the case that the relay cannot write or execute files in `/tmp`.
pub(crate) const SPARE_DIRECTORY: &str = "/peer-tmp";
/// The argument that makes a process exit with 0. That proves that the host can load the executable.
pub(crate) const PROBE: &str = "--peer-relay=probe";
/// The frame limit: more than the arguments and the environment that the kernel takes for one process.
pub(crate) const LIMIT: usize = 64 << 20;
/// The most bytes of a pipe in one message.
pub(crate) const CHUNK: usize = 32 << 10;
/// The most bytes of a pipe that are on their way. So a console without a reader does not block other pipes.
pub(crate) const WINDOW: usize = 1 << 20;

/// What both sides send. `M` are the messages of one side.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Relayed<M> {
    /// The payload is from this pipe. Without a payload, the pipe has ended.
    Data(PipeId),
    /// The pipe has taken this many bytes.
    Taken(PipeId, u32),
    /// Proves that this side still lives.
    Alive,
    Control(M),
}

/// A pipe of the process with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct PipeId {
    pub(crate) process: u64,
    pub(crate) pipe: Pipe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Pipe {
    Input,
    /// The frames of a node.
    Frames,
    Console,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ToRelay {
    /// The first message: the directory of the origin. Processes run there if the host has it, too.
    Enter(OsString),
    /// A test has ended: its directory there is removed, or stays for ever.
    Clear {
        directory: OsString,
        keeps: bool,
    },
    /// A file, which overwrites none. Its content is the input of the process `number`, which does not exist. Answered
    /// with `Written`.
    File {
        number: u64,
        path: OsString,
        /// Its permissions; `None` if it is only compared with the file that is there.
        mode: Option<u32>,
    },
    /// Asks for the files in the directory of a node. Answered with `Fetched`.
    Fetch {
        number: u64,
        directory: OsString,
    },
    /// The last message: the connection does not end by accident.
    End,
    /// Answered with `Spawned`. The origin chooses the number `process`.
    Spawn {
        process: u64,
        spawn: FarSpawn,
    },
    Process {
        process: u64,
        request: ProcessRequest,
    },
}

/// A process to spawn on the host of the relay.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FarSpawn {
    /// The name of a peer, which the host's keeper holds.
    pub(crate) name: Option<String>,
    pub(crate) program: OsString,
    pub(crate) arg0: Option<OsString>,
    pub(crate) args: Vec<OsString>,
    /// Changes of the relay's environment; `None` removes a variable.
    pub(crate) env: Vec<(OsString, Option<OsString>)>,
    /// Without it, the process runs in the directory of the relay.
    pub(crate) current_dir: Option<OsString>,
    /// Make that directory first.
    pub(crate) makes_dir: bool,
    /// Whether standard output carries frames, apart from the console.
    pub(crate) has_frames: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FromRelay {
    /// The first message.
    Hello(Box<RelayHello>),
    /// The answer to `Spawn`, with the pid.
    Spawned {
        process: u64,
        outcome: Result<u32, FarSpawnFailure>,
    },
    Process {
        process: u64,
        event: ProcessEvent,
    },
    /// The answer to `File`: an error as text if it is not complete.
    Written {
        number: u64,
        outcome: Result<Placed, String>,
    },
    Fetched {
        number: u64,
        files: Vec<FetchedFile>,
    },
    /// Where the process crashed. Comes between its `Exited` and its `Gone`.
    Crashed {
        process: u64,
        report: CrashReport,
    },
    /// The kernel has killed the process for lack of memory. Comes before its `Exited`.
    OutOfMemory {
        process: u64,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RelayHello {
    pub(crate) protocol: u32,
    /// The directory for the directories of the nodes there.
    pub(crate) directory: OsString,
    /// The folder of the portable copy, if the relay runs from one.
    pub(crate) portable: Option<String>,
    /// The directory for copied programs.
    pub(crate) programs: OsString,
    /// The host's own `LD_LIBRARY_PATH`.
    pub(crate) library_path: Option<OsString>,
    pub(crate) network: Network,
}

/// What a relay knows about its network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Network {
    pub(crate) host: String,
    /// The same for all processes that share a loopback interface.
    pub(crate) namespace: String,
    /// The address that the user has set on the host.
    pub(crate) chosen: Option<IpAddr>,
    /// The address at which `ssh` has reached the host.
    pub(crate) ssh: Option<IpAddr>,
    /// The address of the interface with the default route.
    pub(crate) outward: IpAddr,
}

/// An error of `execve` and what comes before it: an error number, or a text if there is none.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FarSpawnFailure {
    Os(i32),
    /// The process could not enter its directory.
    NotEntered(String),
    Other(String),
}
