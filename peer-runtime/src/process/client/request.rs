//! Requests to spawn a process, and the errors of spawning.

use std::collections::HashMap;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::util::name;
use peer_base::util::timeouts::Deadline;
use peer_keeper::wire::{SpawnFailure, SpawnMessage, SpawnStep};

use crate::options::EnvValue;
use crate::os::process_tag::ProcessTag;
use crate::os::{self, loader, processes, valgrind};

/// The initial and the maximum delay before retrying to execute a file that is open for writing.
/// The delay doubles after each attempt.
const BUSY_RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(512)];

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
    pub intercept: Option<Vec<u8>>,
    /// The user of the process, if it is not that of this process.
    pub user: Option<os::UserCredentials>,
}

impl SpawnRequest {
    /// A request without input and with separate outputs, in the environment and the directory of
    /// this process.
    pub(crate) fn new(program: impl Into<PathBuf>, args: Vec<OsString>) -> Self {
        let (arg0, env, current_dir, namespaces, intercept, user) = Default::default();
        let (program, stdin, output) = (program.into(), StdinMode::Null, OutputPipes::Separate);
        Self {
            program,
            arg0,
            args,
            env,
            current_dir,
            stdin,
            output,
            namespaces,
            intercept,
            user,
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
        let bytes = |word: &OsStr| word.as_bytes().to_vec();
        let program = self.program.as_os_str();
        let args = std::iter::once(self.arg0.as_deref().unwrap_or(program))
            .chain(self.args.iter().map(|arg| &**arg));
        let own = std::env::vars_os()
            .filter(|(name, _)| !self.env.iter().any(|(changed, _)| changed == name));
        let own = own.filter_map(|(name, value)| {
            valgrind::without_valgrind(&name, value).map(|value| (name, value))
        });
        let mut env: Vec<Vec<u8>> = own
            .map(|(name, value)| [name.as_bytes(), b"=", value.as_bytes()].concat())
            .collect();
        // If a name is set twice, the last value counts.
        let mut set: HashMap<_, _> = HashMap::new();
        for (name, value) in &self.env {
            set.insert(name, value);
        }
        for (name, value) in set {
            if let EnvValue::Set(value) = value {
                env.push([name.as_bytes(), b"=", value.as_bytes()].concat());
            }
        }
        if self.output == OutputPipes::Inherited {
            env.extend(os::terminal_variable());
        }
        if program == processes::own_executable()
            && let Some((name, folder)) = loader::library_path_variable()
        {
            let (prefix, path) = (
                format!("{name}="),
                loader::library_path(
                    folder,
                    self.effective_variable(name, std::env::var_os(name)),
                ),
            );
            env.retain(|variable| !variable.starts_with(prefix.as_bytes()));
            env.push([prefix.as_bytes(), path.as_bytes()].concat());
        }
        // `CString::new` fails on a NUL byte, but option validation has already rejected NUL bytes.
        Ok(SpawnMessage {
            tag,
            name: name.map(name::socket_name),
            program: bytes(program),
            args: args
                .map(bytes)
                .map(CString::new)
                .collect::<Result<_, _>>()?,
            env: env
                .into_iter()
                .map(CString::new)
                .collect::<Result<_, _>>()?,
            umask: processes::own_umask(),
            open_files_limit: os::open_files::user_limit(),
            is_directory_required: self.current_dir.is_some(),
            has_own_stderr: self.output != OutputPipes::Inherited,
            is_guard: false,
            stops_at_exec: false,
            namespaces: self.namespaces.clone(),
            intercept: self.intercept.clone(),
            user: self.user.clone(),
        })
    }
}

/// Retries a spawn for up to a second while the program file is open for writing. Even after the
/// test has closed the file, a child that another thread is spawning may still hold a copy of the
/// descriptor.
pub(super) async fn retry_while_busy<T, F: Future<Output = io::Result<T>>>(
    spawn: impl Fn() -> F,
) -> io::Result<T> {
    let [mut pause, longest] = BUSY_RETRY_DELAYS;
    loop {
        match spawn().await {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy && pause <= longest => {
            }
            spawned => return spawned,
        }
        Deadline::after(pause).wait().await;
        pause *= 2;
    }
}

/// Converts the keeper's spawn failure into an I/O error. The message names the step if setting up
/// the directory, network or disk failed.
pub(super) fn spawn_error(SpawnFailure { step, errno }: SpawnFailure) -> io::Error {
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
    // `execve` never fails with this error kind, so callers can tell this error from a failure to
    // execute the program.
    io::Error::new(
        io::ErrorKind::NotADirectory,
        format!("cannot enter its directory: {error}"),
    )
}
