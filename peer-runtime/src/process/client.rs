//! The origin's client of the keeper: it asks the keeper to spawn processes, and receives their
//! events. The keeper is the parent of those processes, so this module never waits for their pids.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use peer_base::util::timeouts::{Deadline, keeper_answer};
use peer_inspect::Tracing;
use peer_keeper::wire::Spawn;
use tokio::sync::Semaphore;

mod descriptors;
mod handle;
mod keeper;
mod keeper_socket;
mod memory;
#[cfg(any(hosts, feature = "erlang"))]
pub(crate) mod replace;
mod request;
mod sbin;
mod tracing;

pub use handle::Process;
#[cfg(hosts)]
pub(crate) use handle::ProcessKeeper;
use keeper::Keeper;
pub use keeper::{end_keeper, end_with_runner, interrupted, run_by, runner};
pub(crate) use keeper::{leader_of_run, remove_at_exit};
#[cfg(any(hosts, feature = "erlang"))]
pub(crate) use replace::replace;
pub use request::{Output, SpawnRequest, Stdin};

/// A newly spawned process, with the origin's ends of its pipes.
#[derive(Debug)]
pub struct Spawned {
    pub process: Arc<Process>,
    /// If the process has another standard input, this is a pipe without a reader.
    pub stdin: OwnedFd,
    pub(crate) frames: Option<OwnedFd>,
    pub console: Option<OwnedFd>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(hosts),
    allow(dead_code, reason = "only other hosts need relays and guards")
)]
enum Role {
    Local,
    Relayed,
    Guard,
}

/// Limits the number of concurrent spawn requests, because the kernel limits how many file
/// descriptors can be in transit over sockets.
static REQUESTS: Semaphore = Semaphore::const_new(16);

/// Spawns a process. If it is a peer, `name` is the peer's name, and the call fails with
/// `AddrInUse` if that name is taken. Call it on the I/O thread.
pub async fn spawn(request: SpawnRequest, name: Option<&str>) -> io::Result<Spawned> {
    spawn_as(request, name, Role::Local).await
}

/// Spawns a process on this machine on behalf of a remote origin. Only a relay calls this.
#[cfg(hosts)]
pub(crate) async fn spawn_relayed(
    request: SpawnRequest,
    name: Option<&str>,
) -> io::Result<Spawned> {
    spawn_as(request, name, Role::Relayed).await
}

/// Spawns a *guard*: a process that creates an external resource, such as a container, and removes
/// it on SIGTERM. When the origin exits, the keeper sends SIGTERM to the guard and waits for it.
#[cfg(hosts)]
pub(crate) async fn spawn_guard(request: SpawnRequest) -> io::Result<Spawned> {
    spawn_as(request, None, Role::Guard).await
}

async fn spawn_as(
    mut request: SpawnRequest,
    name: Option<&str>,
    role: Role,
) -> io::Result<Spawned> {
    request.program = sbin::find(&request).unwrap_or(request.program);
    request::again_while_busy(|| spawn_once(&request, name, role)).await
}

async fn spawn_once(request: &SpawnRequest, name: Option<&str>, role: Role) -> io::Result<Spawned> {
    // `acquire` cannot fail, because the semaphore is never closed.
    let _permit = REQUESTS.acquire().await.map_err(io::Error::other)?;
    let keeper = Keeper::current()?;
    match spawn_by(&keeper, request, name, role).await {
        // The keeper died during the request, and all its children died with it. Retry with a new
        // keeper.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe || keeper.is_lost() => {
            keeper.until_lost().await;
            spawn_by(&Keeper::current()?, request, name, role).await
        }
        spawned => spawned,
    }
}

async fn spawn_by(
    keeper: &Arc<Keeper>,
    request: &SpawnRequest,
    name: Option<&str>,
    role: Role,
) -> io::Result<Spawned> {
    let (theirs, (stdin, frames, console)) = descriptors::make(request)?;
    let tracing = name.map(|_| tracing::choose(request, role == Role::Relayed));
    let is_held = tracing == Some(Tracing::Lasting);
    let tag = keeper.free_tag();
    let process = tokio::select! {
        spawned = keeper.spawn(Spawn { is_guard: role == Role::Guard, is_held, ..request.to_wire(tag, name)? }, theirs) => spawned?,
        // If the keeper spawns the process after this time-out, the process is killed.
        () = Deadline::after(keeper_answer()).passed() => return Err(keeper.socket.silent()),
    };
    if let Some(tracing) = tracing {
        process.watch_and_release(tracing);
    }
    Ok(Spawned {
        process,
        stdin,
        frames,
        console,
    })
}
