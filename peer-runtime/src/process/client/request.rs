//! Requests to spawn a process, and the errors of spawning.

use std::collections::HashMap;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

use crate::api::options::EnvValue;
use crate::os;
use crate::os::Intercept;
use crate::os::loader;
use crate::os::process_tag::ProcessTag;
use crate::os::{processes, valgrind};
use crate::protocol::wire::keeper::{Spawn, SpawnFailure, Step};
use crate::util::name;
use crate::util::timeouts::Deadline;

/// The first and the longest pause before another attempt to execute a file that is open for writing. The pause doubles.
const BUSY_AGAIN: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(512)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    /// Two pipes. A node sends frames on the first one, and console output on the second one.
    Separate,
    /// One pipe for both, so that the order of their output is kept.
    Console,
    /// The origin's own standard output and standard error.
    Inherited,
    /// Like `Console`. The process answers on its standard input, which is a socket.
    Duplex,
}

#[derive(Clone, Debug)]
pub(crate) struct SpawnRequest {
    pub(crate) program: PathBuf,
    pub(crate) arg0: Option<OsString>,
    pub(crate) args: Vec<OsString>,
    pub(crate) env: Vec<(OsString, EnvValue)>,
    pub(crate) current_dir: Option<PathBuf>,
    pub(crate) output: Output,
    /// The paths of the namespaces that it joins.
    pub(crate) namespaces: Vec<String>,
    pub(crate) intercept: Option<Intercept>,
}

impl SpawnRequest {
    /// The value of a variable in the new process, if its parent has the value `inherited`.
    pub(crate) fn variable(&self, name: &str, inherited: Option<OsString>) -> Option<OsString> {
        match self.env.iter().rev().find(|(changed, _)| changed == name) {
            Some((_, EnvValue::Set(value))) => Some(value.clone()),
            Some((_, EnvValue::Remove)) => None,
            None => inherited,
        }
    }

    /// The message to the keeper, with the current environment of this process.
    pub(super) fn to_wire(&self, tag: ProcessTag, name: Option<&str>) -> io::Result<Spawn> {
        let bytes = |word: &OsStr| word.as_bytes().to_vec();
        let program = self.program.as_os_str();
        let args = std::iter::once(self.arg0.as_deref().unwrap_or(program)).chain(self.args.iter().map(|arg| &**arg));
        let own = std::env::vars_os().filter(|(name, _)| !self.env.iter().any(|(changed, _)| changed == name));
        let own = own.filter_map(|(name, value)| valgrind::without_valgrind(&name, value).map(|value| (name, value)));
        let mut env: Vec<Vec<u8>> =
            own.map(|(name, value)| [name.as_bytes(), b"=", value.as_bytes()].concat()).collect();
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
        if self.output == Output::Inherited {
            env.extend(os::terminal_variable());
        }
        if program == processes::own_executable()
            && let Some((name, folder)) = loader::variable()
        {
            let (prefix, path) =
                (format!("{name}="), loader::library_path(folder, self.variable(name, std::env::var_os(name))));
            env.retain(|variable| !variable.starts_with(prefix.as_bytes()));
            env.push([prefix.as_bytes(), path.as_bytes()].concat());
        }
        // Fails for a NUL byte, which the options refuse earlier.
        Ok(Spawn {
            tag,
            name: name.map(name::socket_name),
            program: bytes(program),
            args: args.map(bytes).map(CString::new).collect::<Result<_, _>>()?,
            env: env.into_iter().map(CString::new).collect::<Result<_, _>>()?,
            umask: processes::own_umask(),
            directory_matters: self.current_dir.is_some(),
            is_guard: false,
            is_held: false,
            namespaces: self.namespaces.clone(),
            intercept: self.intercept.clone(),
        })
    }
}

/// Repeats a spawn for a second while its program is open for writing. Even if the test has closed the file, a child
/// that another thread is spawning may still have a copy of the descriptor.
pub(super) async fn again_while_busy<T, F: Future<Output = io::Result<T>>>(spawn: impl Fn() -> F) -> io::Result<T> {
    let [mut pause, longest] = BUSY_AGAIN;
    loop {
        match spawn().await {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy && pause <= longest => {}
            spawned => return spawned,
        }
        Deadline::after(pause).passed().await;
        pause *= 2;
    }
}

/// The kernel's error. Says so if the process could not enter its directory.
pub(super) fn spawn_error(SpawnFailure { step, errno }: SpawnFailure) -> io::Error {
    let error = io::Error::from_raw_os_error(errno);
    match step {
        Step::Name | Step::Fork | Step::Execute => error,
        Step::Intercept => io::Error::new(
            io::ErrorKind::ResourceBusy,
            format!("the kernel refuses the seccomp listener of `disk`: {error}"),
        ),
        Step::Network => io::Error::new(io::ErrorKind::NetworkDown, format!("cannot join its network: {error}")),
        Step::Directory => not_entered(&error),
    }
}

pub(super) fn not_entered(error: &io::Error) -> io::Error {
    // `execve` never fails with this kind.
    io::Error::new(io::ErrorKind::NotADirectory, format!("cannot enter its directory: {error}"))
}
