//! Spawns the process that a request describes.

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::os::{self, Interceptor, NameLease, SignalFd, SpawnPlan};
use crate::wire::{DESCRIPTORS, Spawn, SpawnFailure, Step};

/// The search path for a process without `PATH`, as in the C library.
const DEFAULT_PATH: &[u8] = b"/bin:/usr/bin";

/// Reserves the peer's name across processes.
///
/// The keeper holds the name, because the origin has many threads. A child that one of them has
/// forked keeps a copy of each descriptor until `exec`, so a name that the origin had released
/// could still be taken.
pub(super) fn hold_name(spawn: &Spawn) -> Result<Option<NameLease>, SpawnFailure> {
    let held = spawn.name.as_deref().map(NameLease::take).transpose();
    held.map_err(|error| SpawnFailure {
        step: Step::Name,
        errno: errno(&error),
    })
}

pub(super) fn spawn(
    signals: &SignalFd,
    nice: i32,
    interceptor: Interceptor,
    spawn: &Spawn,
    descriptors: &[OwnedFd; DESCRIPTORS],
) -> Result<u32, SpawnFailure> {
    let [directory, input, output, error] = descriptors;
    let programs = strings(programs(spawn))?;
    let interception = spawn.intercept.as_deref().map(interceptor).transpose();
    let interception = interception.map_err(|error| SpawnFailure {
        step: Step::Fork,
        errno: errno(&error),
    })?;
    let plan = SpawnPlan {
        programs: &programs,
        args: &spawn.args,
        env: &spawn.env,
        directory: directory.as_fd(),
        directory_matters: spawn.directory_matters,
        standard: [input.as_fd(), output.as_fd(), error.as_fd()],
        tag: spawn.tag,
        nice,
        umask: spawn.umask,
        open_files: spawn.open_files,
        namespaces: &spawn.namespaces,
        interception,
        user: spawn.user.as_ref(),
        is_held: spawn.is_held,
    };
    os::spawn(signals, &plan).map_err(|(step, error)| SpawnFailure {
        step,
        errno: errno(&error),
    })
}

fn errno(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or_default()
}

fn strings(bytes: impl IntoIterator<Item = Vec<u8>>) -> Result<Vec<CString>, SpawnFailure> {
    let strings: Result<Vec<_>, _> = bytes.into_iter().map(CString::new).collect();
    // `CString::new` fails on a NUL byte, but option validation has already rejected NUL bytes.
    let invalid = rustix::io::Errno::INVAL.raw_os_error();
    strings.map_err(|_| SpawnFailure {
        step: Step::Execute,
        errno: invalid,
    })
}

/// Returns the candidate paths of the program, in the order of the new process's `PATH`.
fn programs(spawn: &Spawn) -> Vec<Vec<u8>> {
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
