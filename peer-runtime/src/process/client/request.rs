//! Requests to spawn a process, and the errors of spawning.

use std::collections::HashMap;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::util::name;
use peer_base::util::shortage::Shortage;
use peer_base::util::timeouts::Deadline;
use peer_keeper::wire::{SpawnFailure, SpawnMessage, SpawnStep};
use rustix::io::Errno;

use crate::options::EnvValue;
use crate::os::process_tag::ProcessTag;
use crate::os::{self, loader, processes, valgrind};

/// The first delay before retrying to execute a file that is open for writing. It doubles after
/// each try.
const INITIAL_BUSY_DELAY: Duration = Duration::from_millis(1);
/// The delay before the last try.
const MAX_BUSY_DELAY: Duration = Duration::from_millis(512);

#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(hosts),
    allow(dead_code, reason = "only other hosts need relays and guards")
)]
pub(super) enum SpawnRole {
    Local,
    /// A process that a relay spawns for its origin.
    Relayed,
    /// A process that creates an external resource, and removes it on SIGTERM.
    Guard,
}

/// The standard input of a new process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StdinMode {
    /// A pipe to which the origin writes.
    Pipe,
    /// A socket on which the process also sends replies.
    Socket,
    /// `/dev/null`. Programs can tell it from an empty pipe: ripgrep, for example, searches a pipe
    /// instead of its directory.
    Null,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputPipes {
    /// Two pipes. A node sends frames on the first one, and console output on the second one.
    Separate,
    /// One pipe for both standard output and standard error, which preserves the order of the
    /// output.
    Console,
    /// The origin's own standard output and standard error.
    Inherited,
}

#[derive(Clone, Debug)]
pub struct SpawnRequest {
    pub program: PathBuf,
    pub arg0: Option<OsString>,
    pub args: Vec<OsString>,
    pub env: Vec<(OsString, EnvValue)>,
    pub current_dir: Option<PathBuf>,
    pub stdin: StdinMode,
    pub output: OutputPipes,
    /// The paths of the namespaces that the process joins.
    pub namespaces: Vec<String>,
    /// For a peer with a disk or a clock: the encoded request to intercept its system calls.
    pub intercept: Option<Vec<u8>>,
    /// The user of the process, if it is not that of this process.
    pub user: Option<os::UserCredentials>,
    /// Whether the descendants of the process run on after it has exited.
    pub keeps_descendants: bool,
    /// Whether the process is a node that waits for its origin when it crashes.
    pub announces_crashes: bool,
}

impl SpawnRequest {
    /// A request without input and with separate outputs, in the environment and the directory of
    /// this process.
    pub(crate) fn new(program: impl Into<PathBuf>, args: Vec<OsString>) -> Self {
        Self {
            program: program.into(),
            arg0: None,
            args,
            env: Vec::new(),
            current_dir: None,
            stdin: StdinMode::Null,
            output: OutputPipes::Separate,
            namespaces: Vec::new(),
            intercept: None,
            user: None,
            keeps_descendants: false,
            announces_crashes: false,
        }
    }

    /// Returns the value that an environment variable will have in the new process. `inherited` is
    /// its value in the parent.
    pub(crate) fn effective_variable(
        &self,
        name: &str,
        inherited: Option<OsString>,
    ) -> Option<OsString> {
        match self.env.iter().rev().find(|(changed, _)| changed == name) {
            Some((_, EnvValue::Set(value))) => Some(value.clone()),
            Some((_, EnvValue::Remove)) => None,
            None => inherited,
        }
    }

    /// Builds the spawn message for the keeper, based on the current environment of this process.
    pub(super) fn to_wire(&self, tag: ProcessTag, name: Option<&str>) -> io::Result<SpawnMessage> {
        let program = self.program.as_os_str();

        // `CString::new` fails on a NUL byte, but option validation has already rejected NUL bytes.
        let arg0 = self.arg0.as_deref().unwrap_or(program);
        let args = std::iter::once(arg0)
            .chain(self.args.iter().map(OsString::as_os_str))
            .map(|arg| CString::new(arg.as_bytes()))
            .collect::<Result<_, _>>()?;
        let env = self
            .full_environment()
            .into_iter()
            .map(CString::new)
            .collect::<Result<_, _>>()?;

        Ok(SpawnMessage {
            tag,
            name: name.map(name::socket_name),
            program: program.as_bytes().to_vec(),
            args,
            env,
            umask: processes::own_umask(),
            open_files_limit: os::open_files::user_limit(),
            raises_core_limit: false,
            is_directory_required: self.current_dir.is_some(),
            has_own_stderr: self.output != OutputPipes::Inherited,
            is_guard: false,
            keeps_descendants: self.keeps_descendants,
            stops_at_exec: false,
            namespaces: self.namespaces.clone(),
            intercept: self.intercept.clone(),
            user: self.user.clone(),
        })
    }

    /// Returns all variables of the new process, each as `NAME=value`.
    fn full_environment(&self) -> Vec<Vec<u8>> {
        let mut env = Vec::new();
        for (name, value) in std::env::vars_os() {
            let is_changed = self.env.iter().any(|(changed, _)| *changed == name);
            if !is_changed && let Some(value) = valgrind::without_valgrind(&name, value) {
                env.push(assignment(&name, &value));
            }
        }

        // If a name is set twice, the last value counts.
        let mut changes = HashMap::new();
        for (name, value) in &self.env {
            changes.insert(name, value);
        }
        for (name, value) in changes {
            if let EnvValue::Set(value) = value {
                env.push(assignment(name, value));
            }
        }

        // Some systems need a variable to tell a node which terminal its origin reads from.
        if self.output == OutputPipes::Inherited {
            env.extend(os::terminal_variable());
        }

        // A portable copy of this executable does not start without its library path.
        if self.program.as_os_str() == processes::own_executable()
            && let Some((name, folder)) = loader::library_path_variable()
        {
            let previous_path = self.effective_variable(name, std::env::var_os(name));
            let path = loader::library_path(folder, previous_path);
            let prefix = format!("{name}=");
            env.retain(|variable| !variable.starts_with(prefix.as_bytes()));
            env.push(assignment(name.as_ref(), &path));
        }
        env
    }
}

fn assignment(name: &OsStr, value: &OsStr) -> Vec<u8> {
    [name.as_bytes(), b"=", value.as_bytes()].concat()
}

/// Retries a spawn for up to a second while the program file is open for writing. Even after the
/// test has closed the file, a child that another thread is spawning may still hold a copy of the
/// descriptor.
pub(super) async fn retry_while_busy<T, F: Future<Output = io::Result<T>>>(
    spawn: impl Fn() -> F,
) -> io::Result<T> {
    let mut delay = INITIAL_BUSY_DELAY;
    loop {
        let error = match spawn().await {
            Ok(spawned) => return Ok(spawned),
            Err(error) => error,
        };
        if error.kind() != io::ErrorKind::ExecutableFileBusy || delay > MAX_BUSY_DELAY {
            return Err(error);
        }

        Deadline::after(delay).wait().await;
        delay *= 2;
    }
}

/// Converts the keeper's spawn failure into an I/O error. The message names the step if setting up
/// the directory, network or disk failed. `SpawnProblem` recognizes these steps by the error kind.
pub(super) fn spawn_error(
    SpawnFailure { step, errno }: SpawnFailure,
    reached_limit: Option<String>,
) -> io::Error {
    // A limit is the cause, whichever step has met it.
    if let Some(limit) = reached_limit {
        let errno = Errno::from_raw_os_error(errno);
        return Shortage { errno, limit }.into();
    }

    let error = io::Error::from_raw_os_error(errno);
    match step {
        SpawnStep::Name | SpawnStep::Fork | SpawnStep::Execute => error,
        SpawnStep::Intercept => io::Error::new(
            io::ErrorKind::ResourceBusy,
            format!(
                "the kernel refuses the seccomp listener that the option `disk` needs, as does \
                 `clock`: {error}"
            ),
        ),
        SpawnStep::Network => io::Error::new(
            io::ErrorKind::NetworkDown,
            format!("cannot join its network: {error}"),
        ),
        SpawnStep::User => io::Error::other(format!(
            "cannot become the user that the option `user` names: {error}"
        )),
        SpawnStep::Directory => working_directory_error(&error),
    }
}

pub(super) fn working_directory_error(error: &io::Error) -> io::Error {
    // Callers recognize this error by its kind and its lack of an errno. A failure to execute the
    // program may have the same kind, but has an errno.
    io::Error::new(
        io::ErrorKind::NotADirectory,
        format!("cannot enter its directory: {error}"),
    )
}
