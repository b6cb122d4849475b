//! The origin's client of the keeper: it asks the keeper to spawn processes, and receives their
//! events. The keeper is the parent of those processes, so this module never waits for their pids.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use peer_base::util::shortage;
use peer_base::util::timeouts::{Deadline, keeper_answer_timeout};
use peer_inspect::Tracing;
use peer_keeper::wire::SpawnMessage;
use tokio::sync::Semaphore;

use super::core_settings;

mod descriptors;
mod handle;
mod keeper;
mod keeper_loss;
mod keeper_socket;
mod oom_kills;
#[cfg(any(hosts, feature = "erlang"))]
pub(crate) mod replace;
mod request;
mod sbin;
mod spawn_state;
mod tracing;

pub(crate) use handle::ProcessKeeper;
pub use handle::SupervisedProcess;
use keeper::KeeperClient;
pub use keeper::{end_keeper, end_with_runner, record_runner, report_interrupt, runner_pid};
pub(crate) use keeper::{remove_at_exit, run_leader_pid};
#[cfg(any(hosts, feature = "erlang"))]
pub(crate) use replace::replace_process;
use request::SpawnRole;
pub use request::{OutputPipes, SpawnRequest, StdinMode};
#[cfg(hosts)]
pub(crate) use spawn_state::SpawnState;

/// A newly spawned process, with the origin's ends of its pipes.
#[derive(Debug)]
pub struct SpawnedProcess {
    pub process: Arc<SupervisedProcess>,
    /// If the process has another standard input, this is a pipe without a reader.
    pub stdin: OwnedFd,
    /// Standard output, if it has a pipe of its own. A node sends its frames there.
    pub(crate) frames: Option<OwnedFd>,
    /// Standard error, together with standard output unless that has a pipe of its own.
    pub console: Option<OwnedFd>,
}

/// Limits the number of concurrent spawn requests, because the kernel limits how many file
/// descriptors can be in transit over sockets.
static SPAWN_PERMITS: Semaphore = Semaphore::const_new(16);

/// Spawns a process. If it is a peer, `name` is the peer's name, and the call fails with
/// `AddrInUse` if that name is taken. Call it on the I/O thread.
pub async fn spawn(request: SpawnRequest, name: Option<&str>) -> io::Result<SpawnedProcess> {
    spawn_as(request, name, SpawnRole::Local).await
}

/// Spawns a process on this machine on behalf of a remote origin. Only a relay calls this.
#[cfg(hosts)]
pub(crate) async fn spawn_relayed(
    request: SpawnRequest,
    name: Option<&str>,
) -> io::Result<SpawnedProcess> {
    spawn_as(request, name, SpawnRole::Relayed).await
}

/// Spawns a *guard*: a process that creates an external resource, such as a container, and removes
/// it on SIGTERM. When the origin exits, the keeper sends SIGTERM to the guard and waits for it.
#[cfg(hosts)]
pub(crate) async fn spawn_guard(request: SpawnRequest) -> io::Result<SpawnedProcess> {
    spawn_as(request, None, SpawnRole::Guard).await
}

async fn spawn_as(
    mut request: SpawnRequest,
    name: Option<&str>,
    role: SpawnRole,
) -> io::Result<SpawnedProcess> {
    // Servers are often installed in an `sbin` directory, which a user's `PATH` may lack.
    if let Some(path) = sbin::find_program(&request) {
        request.program = path;
    }
    request::retry_while_busy(|| spawn_once(&request, name, role))
        .await
        .map_err(shortage::explain)
}

async fn spawn_once(
    request: &SpawnRequest,
    name: Option<&str>,
    role: SpawnRole,
) -> io::Result<SpawnedProcess> {
    // `acquire` cannot fail, because the semaphore is never closed.
    let _permit = SPAWN_PERMITS.acquire().await.map_err(io::Error::other)?;

    let keeper = KeeperClient::current()?;
    match spawn_with_keeper(&keeper, request, name, role).await {
        // The keeper died during the request, and all its children died with it. Retry with a new
        // keeper.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe || keeper.is_lost() => {
            keeper.until_lost().await;
            let new_keeper = KeeperClient::current()?;
            spawn_with_keeper(&new_keeper, request, name, role).await
        }
        spawned => spawned,
    }
}

async fn spawn_with_keeper(
    keeper: &Arc<KeeperClient>,
    request: &SpawnRequest,
    name: Option<&str>,
    role: SpawnRole,
) -> io::Result<SpawnedProcess> {
    let (child_descriptors, pipes) = descriptors::create(request)?;
    // Only peers are watched for crashes. If a peer is traced with ptrace from its start, the
    // keeper holds it stopped until `watch_and_release` has begun the tracing.
    let is_peer = name.is_some();
    let tracing = is_peer.then(|| tracing::choose_mode(request, role));
    // A relay cannot send a core file to its origin.
    let cores = core_settings::for_new_process().filter(|_| is_peer && role == SpawnRole::Local);
    // Only the kernel can write the core file of a process that nothing holds at its crash.
    let raises_core_limit = cores.is_some() && !request.announces_crashes;
    let base_message = request.to_wire(keeper.unused_tag(), name)?;
    let message = SpawnMessage {
        is_guard: role == SpawnRole::Guard,
        stops_at_exec: tracing == Some(Tracing::Lasting),
        raises_core_limit,
        ..base_message
    };

    // If the keeper spawns the process after this deadline, the process is killed.
    let deadline = Deadline::after(keeper_answer_timeout());
    let process = tokio::select! {
        spawned = keeper.spawn(message, child_descriptors) => spawned?,
        () = deadline.wait() => return Err(keeper.socket.timeout_error()),
    };

    if raises_core_limit {
        process.record_raised_core_limit();
    }
    if let Some(tracing) = tracing {
        process.watch_and_release(tracing, cores);
    }
    Ok(SpawnedProcess {
        process,
        stdin: pipes.stdin,
        frames: pipes.frames,
        console: pipes.console,
    })
}
