//! This process's connections to other hosts. Peers on the same host share a connection, unless the
//! launcher creates a separate host for each peer.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use tokio::sync::OnceCell;

use super::connection::HostConnection;
use crate::hosts::failure::HostFailure;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Host, Launcher};
use crate::os::ProcessHandle;
use crate::process::client::{self, SpawnRequest, SpawnedProcess};
use crate::util::files::FetchedFile;

/// How long an exiting process waits for its connections to other hosts to close.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(2);

type HostConnectResult = Result<Arc<HostConnection>, HostFailure>;

/// Identifies a connection by its host, plus the peer's serial number if each peer gets a separate
/// host.
#[derive(Clone, Debug, PartialEq)]
struct HostConnectionKey {
    host: Host,
    peer_serial: Option<u64>,
}

impl HostConnectionKey {
    /// Returns the connection key for a peer, or `None` if the peer runs on this machine.
    fn from_options(options: &ResolvedOptions) -> Option<Self> {
        let host = options.on.clone()?;
        let peer = host.is_per_peer().then_some(options.serial);
        Some(Self {
            host,
            peer_serial: peer,
        })
    }
}

static CONNECTIONS: Mutex<Vec<(HostConnectionKey, Arc<OnceCell<HostConnectResult>>)>> =
    Mutex::new(Vec::new());

/// The pid of the process that owns the connections in `CONNECTIONS`.
static OWNER_PID: AtomicU32 = AtomicU32::new(0);

/// Returns the connection to the host of the peer `name`, and connects first if necessary. Returns
/// `None` if the peer runs on this machine. Call it on the I/O thread.
pub(crate) async fn connect(
    name: &str,
    options: &ResolvedOptions,
) -> Result<Option<Arc<HostConnection>>, HostFailure> {
    let Some(key) = HostConnectionKey::from_options(options) else {
        return Ok(None);
    };
    let host = &key.host.clone();
    OWNER_PID.store(std::process::id(), Ordering::Relaxed);
    let cell = {
        let mut hosts = CONNECTIONS.lock();
        let is_usable =
            |connected: &HostConnectResult| connected.as_ref().is_ok_and(|host| !host.is_lost());
        hosts.retain(|(_, cell)| cell.get().is_none_or(is_usable));
        match hosts.iter().find(|(known, _)| *known == key) {
            Some((_, cell)) => Arc::clone(cell),
            None => {
                let cell = Arc::new(OnceCell::new());
                hosts.push((key, Arc::clone(&cell)));
                cell
            }
        }
    };
    // Peers that start concurrently share one connection attempt and its result, even if it fails.
    cell.get_or_init(|| start_connection(host, name))
        .await
        .clone()
        .map(Some)
}

async fn start_connection(host: &Host, peer: &str) -> HostConnectResult {
    if host.launcher != Launcher::Srun {
        return HostConnection::start(host, peer).await;
    }
    // Slurm jobs usually share a file system. Let the first job copy the executable before the
    // other jobs start.
    static IS_COPIED: tokio::sync::Mutex<bool> = tokio::sync::Mutex::const_new(false);
    let mut is_copied = IS_COPIED.lock().await;
    if *is_copied {
        drop(is_copied);
        return HostConnection::start(host, peer).await;
    }
    let started = HostConnection::start(host, peer).await;
    *is_copied = started.is_ok();
    started
}

fn existing_connection(key: &HostConnectionKey) -> Option<Arc<HostConnection>> {
    let cell = CONNECTIONS
        .lock()
        .iter()
        .find(|(known, _)| known == key)
        .map(|(_, cell)| Arc::clone(cell))?;
    cell.get()?.as_ref().ok().cloned()
}

/// Spawns a process on the same host as the peer with these options, which may be this machine.
pub(crate) async fn spawn_on_peer_host(
    options: &ResolvedOptions,
    request: SpawnRequest,
) -> io::Result<SpawnedProcess> {
    match HostConnectionKey::from_options(options) {
        Some(key) => {
            let connection = existing_connection(&key).ok_or(io::ErrorKind::NotConnected)?;
            connection.spawn(request, None, false).await
        }
        None => client::spawn(request, None).await,
    }
}

/// Closes all connections cleanly, which makes the relays remove their directories. Waits a limited
/// time for the launchers to exit. Runs when this process exits.
pub extern "C" fn disconnect_all() {
    // Do nothing in a forked child, because the connections belong to its parent.
    if OWNER_PID.load(Ordering::Relaxed) != std::process::id() {
        return;
    }
    let hosts = CONNECTIONS
        .try_lock()
        .map(|mut hosts| std::mem::take(&mut *hosts))
        .unwrap_or_default();
    let connected = hosts
        .iter()
        .filter_map(|(_, cell)| cell.get()?.as_ref().ok());
    let ending: Vec<u32> = connected
        .map(|connection| connection.begin_shutdown())
        .collect();
    let begin = Instant::now();
    for process in ending.into_iter().flat_map(ProcessHandle::open) {
        // After an error or a time-out, the keeper kills the launcher.
        let _ = ProcessHandle::poll(
            &[&process],
            Vec::new(),
            DISCONNECT_TIMEOUT.saturating_sub(begin.elapsed()),
        );
    }
}

/// Records that a peer uses another host, so that the host can be cleaned up. The lease lasts from
/// the peer's start until its test ends.
#[derive(Clone, Debug)]
pub struct HostLease {
    key: HostConnectionKey,
    has_own_dir: bool,
}

impl HostLease {
    /// Returns the `HostLease` of the peer with these options, or `None` if the peer runs on this
    /// machine.
    pub(crate) fn from_options(options: &ResolvedOptions) -> Option<Self> {
        Some(Self {
            key: HostConnectionKey::from_options(options)?,
            has_own_dir: options.own_dir,
        })
    }

    /// Fetches the files in a directory on the peer's host. Returns `None` if the connection is
    /// lost.
    pub async fn fetch_files(&self, directory: &Path) -> Option<Vec<FetchedFile>> {
        existing_connection(&self.key)
            .filter(|connection| !connection.is_lost())?
            .fetch_files(directory)
            .await
            .ok()
    }

    /// Like `try_leave`, but prints a failure on standard error. Used for peers that appear in no
    /// report.
    pub(crate) async fn release(self) {
        if let Some(connection) = self.take_dedicated_connection() {
            connection.shut_down().await;
        }
    }

    fn take_dedicated_connection(&self) -> Option<Arc<HostConnection>> {
        self.key.peer_serial?;
        let mut hosts = CONNECTIONS.lock();
        let at = hosts.iter().position(|(known, _)| *known == self.key)?;
        hosts.swap_remove(at).1.get()?.as_ref().ok().cloned()
    }
}

// Methods that are used when a test's scope ends.
impl HostLease {
    pub(crate) fn has_own_dir(&self) -> bool {
        self.has_own_dir
    }

    /// If a host was created just for this peer, removes that host and waits until it is gone.
    pub(crate) async fn try_release(self) -> Result<(), String> {
        match self.take_dedicated_connection() {
            Some(connection) => connection.try_shut_down().await,
            None => Ok(()),
        }
    }

    /// Removes the test's directory from the host. If `keeps` is true, keeps it instead and returns
    /// its location, such as `ssh:db1:/tmp/...`. `here` is the test's directory on this machine.
    pub(crate) fn clean_up_directory(&self, here: &Path, keeps: bool) -> Option<PathBuf> {
        let path = existing_connection(&self.key)?.clean_up_directory(here, keeps);
        keeps.then(|| PathBuf::from(format!("{}:{}", self.key.host, path.display())))
    }
}
