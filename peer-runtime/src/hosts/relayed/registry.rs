//! This process's connections to other hosts. Peers on the same host share a connection, unless the
//! *launcher* (the local command, such as `ssh` or `docker`) creates a separate host for each peer.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use tokio::sync::OnceCell;

use super::connection::HostConnection;
use crate::hosts::failure::HostFailure;
use crate::hosts::working_dir::WorkingDir;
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
        let peer_serial = host.is_per_peer().then_some(options.serial);
        Some(Self { host, peer_serial })
    }
}

struct ConnectionEntry {
    key: HostConnectionKey,
    /// Empty until an attempt to connect has finished.
    result: Arc<OnceCell<HostConnectResult>>,
}

impl ConnectionEntry {
    /// Returns the connection if it was established, even if it has been lost since.
    fn connection(&self) -> Option<&Arc<HostConnection>> {
        self.result.get()?.as_ref().ok()
    }

    fn is_failed_or_lost(&self) -> bool {
        match self.result.get() {
            None => false,
            Some(Ok(connection)) => connection.is_lost(),
            Some(Err(_)) => true,
        }
    }
}

static CONNECTIONS: Mutex<Vec<ConnectionEntry>> = Mutex::new(Vec::new());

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
    OWNER_PID.store(std::process::id(), Ordering::Relaxed);

    // Peers that start concurrently share one connection attempt and its result, even if it fails.
    let cell = result_cell(&key);
    let result = cell.get_or_init(|| start_connection(&key.host, name)).await;
    result.clone().map(Some)
}

/// Returns the cell for the result of connecting to a host. Registers an empty cell if the host is
/// new, or if its last connection has failed or was lost.
fn result_cell(key: &HostConnectionKey) -> Arc<OnceCell<HostConnectResult>> {
    let mut entries = CONNECTIONS.lock();
    entries.retain(|entry| !entry.is_failed_or_lost());
    if let Some(entry) = entries.iter().find(|entry| entry.key == *key) {
        return Arc::clone(&entry.result);
    }

    let cell = Arc::new(OnceCell::new());
    entries.push(ConnectionEntry {
        key: key.clone(),
        result: Arc::clone(&cell),
    });
    cell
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
    let entries = CONNECTIONS.lock();
    let entry = entries.iter().find(|entry| entry.key == *key)?;
    entry.connection().cloned()
}

/// Spawns a process on the same host as the peer with these options, which may be this machine.
pub(crate) async fn spawn_on_peer_host(
    options: &ResolvedOptions,
    request: SpawnRequest,
) -> io::Result<SpawnedProcess> {
    match HostConnectionKey::from_options(options) {
        Some(key) => {
            let connection = existing_connection(&key).ok_or(io::ErrorKind::NotConnected)?;
            connection.spawn(request, None, WorkingDir::MustExist).await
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

    let entries = match CONNECTIONS.try_lock() {
        Some(mut entries) => std::mem::take(&mut *entries),
        None => return,
    };
    let mut launcher_pids = Vec::new();
    for connection in entries.iter().filter_map(ConnectionEntry::connection) {
        launcher_pids.push(connection.begin_shutdown());
    }

    let start = Instant::now();
    for launcher in launcher_pids.into_iter().flat_map(ProcessHandle::open) {
        let remaining = DISCONNECT_TIMEOUT.saturating_sub(start.elapsed());
        let no_descriptors = Vec::new();
        // After an error or a time-out, the keeper kills the launcher.
        let _ = ProcessHandle::poll(&[&launcher], no_descriptors, remaining);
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
        let connection = existing_connection(&self.key)?;
        if connection.is_lost() {
            return None;
        }
        connection.fetch_files(directory).await.ok()
    }

    /// Like `try_release`, but prints a failure on standard error. Used for peers that appear in no
    /// report.
    pub(crate) async fn release(self) {
        if let Some(connection) = self.take_dedicated_connection() {
            connection.shut_down().await;
        }
    }

    /// Unregisters and returns the connection, if its host was created just for this peer.
    fn take_dedicated_connection(&self) -> Option<Arc<HostConnection>> {
        if !self.key.host.is_per_peer() {
            return None;
        }

        let mut entries = CONNECTIONS.lock();
        let index = entries.iter().position(|entry| entry.key == self.key)?;
        let entry = entries.swap_remove(index);
        entry.connection().cloned()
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

    /// Removes the test's directory from the host. If `keep_directory` is true, keeps it instead
    /// and returns its location, such as `ssh:db1:/tmp/...`. `local_dir` is the test's directory on
    /// this machine.
    pub(crate) fn clean_up_directory(
        &self,
        local_dir: &Path,
        keep_directory: bool,
    ) -> Option<PathBuf> {
        let path = existing_connection(&self.key)?.clean_up_directory(local_dir, keep_directory);
        if !keep_directory {
            return None;
        }
        Some(format!("{}:{}", self.key.host, path.display()).into())
    }
}
