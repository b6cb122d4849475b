//! Spawns the process that a request describes.

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::os::{self, NameLease, PreExecHookFactory, SignalFd, SpawnPlan};
use crate::wire::{SPAWN_DESCRIPTOR_COUNT, SpawnFailure, SpawnMessage, SpawnStep};

/// The search path for a process without `PATH`, as in the C library.
const DEFAULT_PATH: &[u8] = b"/bin:/usr/bin";

/// Reserves the peer's name across processes.
///
/// The keeper holds the name, because the origin has many threads. A child that one of them has
/// forked keeps a copy of each descriptor until `exec`, so a name that the origin had released
/// could still be taken.
pub(super) fn reserve_name(spawn: &SpawnMessage) -> Result<Option<NameLease>, SpawnFailure> {
    let held = spawn.name.as_deref().map(NameLease::acquire).transpose();
    held.map_err(|error| SpawnFailure {
        step: SpawnStep::Name,
        errno: errno(&error),
    })
}

pub(super) fn spawn(
    signals: &SignalFd,
    nice: i32,
    interceptor: PreExecHookFactory,
    spawn: &SpawnMessage,
    descriptors: &[OwnedFd; SPAWN_DESCRIPTOR_COUNT],
) -> Result<u32, SpawnFailure> {
    let [directory, input, output, error] = descriptors;
    let programs = to_c_strings(candidate_paths(spawn))?;
    let interception = spawn.intercept.as_deref().map(interceptor).transpose();
    let interception = interception.map_err(|error| SpawnFailure {
        step: SpawnStep::Fork,
        errno: errno(&error),
    })?;
    let plan = SpawnPlan {
        programs: &programs,
        args: &spawn.args,
        env: &spawn.env,
        directory: directory.as_fd(),
        is_directory_required: spawn.is_directory_required,
        stdio: [input.as_fd(), output.as_fd(), error.as_fd()],
        tag: spawn.tag,
        nice,
        umask: spawn.umask,
        open_files_limit: spawn.open_files_limit,
        namespaces: &spawn.namespaces,
        interception,
        user: spawn.user.as_ref(),
        stops_at_exec: spawn.stops_at_exec,
    };
    os::spawn(signals, &plan).map_err(|(step, error)| SpawnFailure {
        step,
        errno: errno(&error),
    })
}

fn errno(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or_default()
}

fn to_c_strings(bytes: impl IntoIterator<Item = Vec<u8>>) -> Result<Vec<CString>, SpawnFailure> {
    let strings: Result<Vec<_>, _> = bytes.into_iter().map(CString::new).collect();
    // `CString::new` fails on a NUL byte, but option validation has already rejected NUL bytes.
    let invalid = rustix::io::Errno::INVAL.raw_os_error();
    strings.map_err(|_| SpawnFailure {
        step: SpawnStep::Execute,
        errno: invalid,
    })
}

/// Returns the candidate paths of the program, in the order of the new process's `PATH`.
fn candidate_paths(spawn: &SpawnMessage) -> Vec<Vec<u8>> {
    let program = &spawn.program;
    if program.contains(&b'/') || program.is_empty() {
        return vec![program.clone()];
    }
    let path = spawn
        .env
        .iter()
        .find_map(|variable| variable.as_bytes().strip_prefix(b"PATH="))
        .unwrap_or(DEFAULT_PATH);
    let name = std::ffi::OsStr::from_bytes(program);
    let directories = path
        .split(|byte| *byte == b':')
        .map(std::ffi::OsStr::from_bytes)
        .map(Path::new);
    directories
        .map(|directory| directory.join(name).into_os_string().into_encoded_bytes())
        .collect()
}
