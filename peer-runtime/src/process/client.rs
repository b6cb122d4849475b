//! Processes that the keeper spawns: requests to the keeper, and events from it. The keeper is their parent, so nothing
//! here waits for a pid.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::protocol::wire::keeper::Spawn;
use crate::util::timeouts::{Deadline, KEEPER_ANSWER};

mod crash_watch;
mod descriptors;
mod handle;
mod keeper;
mod keeper_socket;
mod memory;
mod replace;
mod request;

use crash_watch::Tracing;
pub(crate) use handle::{Process, ProcessKeeper};
use keeper::Keeper;
#[cfg(feature = "harness")]
pub(crate) use keeper::runner;
pub(crate) use keeper::{end_keeper, interrupted, run_by};
pub(crate) use replace::replace;
pub(crate) use request::{Output, SpawnRequest};

/// A new process, and this side's ends of its pipes.
#[derive(Debug)]
pub(crate) struct Spawned {
    pub(crate) process: Arc<Process>,
    pub(crate) stdin: OwnedFd,
    pub(crate) frames: Option<OwnedFd>,
    pub(crate) console: Option<OwnedFd>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Local,
    Relayed,
    Guard,
}

/// Bounds the requests in flight, since the kernel bounds descriptors in flight.
static REQUESTS: Semaphore = Semaphore::const_new(16);

/// Spawns a process. `name` is the name of a peer; the error is `AddrInUse` if the name is taken. Call it on the I/O
/// thread.
pub(crate) async fn spawn(request: SpawnRequest, name: Option<&str>) -> io::Result<Spawned> {
    spawn_as(request, name, Role::Local).await
}

/// Spawns a process for an origin on another host.
pub(crate) async fn spawn_relayed(request: SpawnRequest, name: Option<&str>) -> io::Result<Spawned> {
    spawn_as(request, name, Role::Relayed).await
}

/// Spawns a *guard*: a process that removes what it has created elsewhere, such as a container, when it gets SIGTERM.
/// When the origin ends, the keeper sends that signal and waits for the guard.
pub(crate) async fn spawn_guard(request: SpawnRequest) -> io::Result<Spawned> {
    spawn_as(request, None, Role::Guard).await
}

async fn spawn_as(request: SpawnRequest, name: Option<&str>, role: Role) -> io::Result<Spawned> {
    request::again_while_busy(|| spawn_once(&request, name, role)).await
}

async fn spawn_once(request: &SpawnRequest, name: Option<&str>, role: Role) -> io::Result<Spawned> {
    // It is never closed.
    let _permit = REQUESTS.acquire().await.map_err(io::Error::other)?;
    let keeper = Keeper::current()?;
    match spawn_by(&keeper, request, name, role).await {
        // The keeper died during the request, and all its children with it: tries again with a new keeper.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe || keeper.is_lost() => {
            keeper.until_lost().await;
            spawn_by(&Keeper::current()?, request, name, role).await
        }
        spawned => spawned,
    }
}

async fn spawn_by(keeper: &Arc<Keeper>, request: &SpawnRequest, name: Option<&str>, role: Role) -> io::Result<Spawned> {
    let (theirs, (stdin, frames, console)) = descriptors::make(request)?;
    let tracing = name.map(|_| Tracing::of(request, role == Role::Relayed));
    let is_held = tracing == Some(Tracing::Lasting);
    let tag = keeper.free_tag();
    let process = tokio::select! {
        spawned = keeper.spawn(Spawn { is_guard: role == Role::Guard, is_held, ..request.to_wire(tag, name)? }, theirs) => spawned?,
        // If the keeper spawns the process later, it is killed.
        () = Deadline::after(KEEPER_ANSWER).passed() => return Err(keeper.socket.silent()),
    };
    if let Some(tracing) = tracing {
        process.watch_and_release(tracing);
    }
    Ok(Spawned { process, stdin, frames, console })
}
