//! The connections of this process to hosts. Peers on the same host share one, unless each has a host of its own.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::OnceCell;

use super::connection::HostConnection;
use crate::api::options::{Host, Launcher, StartOptions};
use crate::diag::error::HostFailure;
use crate::os::ProcessHandle;
use crate::process::client::{self, SpawnRequest, Spawned};
use crate::util::files::FetchedFile;
use crate::util::mutex::Mutex;

/// How long a process waits at its end for its connections to other hosts.
const DISCONNECT: Duration = Duration::from_secs(2);

type Connected = Result<Arc<HostConnection>, HostFailure>;

/// A host, with the serial number of the peer if each peer has a host of its own.
#[derive(Clone, Debug, PartialEq)]
struct Key {
    host: Host,
    peer: Option<u64>,
}

impl Key {
    /// `None` if the peer runs on this machine.
    fn of(options: &Arc<StartOptions>) -> Option<Self> {
        let host = options.on.clone()?;
        let peer = host.is_per_peer().then_some(options.serial);
        Some(Self { host, peer })
    }
}

static HOSTS: Mutex<Vec<(Key, Arc<OnceCell<Connected>>)>> = Mutex::new(Vec::new());

/// The process that has them.
static OWNER: AtomicU32 = AtomicU32::new(0);

/// Connects to the host of the peer `name`, or returns the connection that there is. `None` if the peer runs on this
/// machine. Call it on the I/O thread.
pub(crate) async fn connect(
    name: &str,
    options: &Arc<StartOptions>,
) -> Result<Option<Arc<HostConnection>>, HostFailure> {
    let Some(key) = Key::of(options) else { return Ok(None) };
    let host = &key.host.clone();
    OWNER.store(std::process::id(), Ordering::Relaxed);
    let cell = {
        let mut hosts = HOSTS.lock();
        let is_usable = |connected: &Connected| connected.as_ref().is_ok_and(|host| !host.is_lost());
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
    // Starts at the same time share the outcome, also a failure.
    cell.get_or_init(|| start(host, name)).await.clone().map(Some)
}

async fn start(host: &Host, peer: &str) -> Connected {
    if host.launcher != Launcher::Srun {
        return HostConnection::start(host, peer).await;
    }
    // Jobs usually share a file system: the first one copies the executable there, before the others start.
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

fn existing(key: &Key) -> Option<Arc<HostConnection>> {
    let cell = HOSTS.lock().iter().find(|(known, _)| known == key).map(|(_, cell)| Arc::clone(cell))?;
    cell.get()?.as_ref().ok().cloned()
}

/// Spawns a process beside the peer with these options: on its host, or on this machine.
pub(crate) async fn spawn_beside(options: &Arc<StartOptions>, request: SpawnRequest) -> io::Result<Spawned> {
    match Key::of(options) {
        Some(key) => {
            let connection = existing(&key).ok_or(io::ErrorKind::NotConnected)?;
            connection.spawn(request, None, false).await
        }
        None => client::spawn(request, None).await,
    }
}

/// Ends all connections in order, and waits a limited time: so relays remove their directories. Runs when this process
/// ends.
pub(crate) extern "C" fn leave_all() {
    // The connections of a forked child are those of its parent.
    if OWNER.load(Ordering::Relaxed) != std::process::id() {
        return;
    }
    let hosts = HOSTS.try_lock().map(|mut hosts| std::mem::take(&mut *hosts)).unwrap_or_default();
    let connected = hosts.iter().filter_map(|(_, cell)| cell.get()?.as_ref().ok());
    let ending: Vec<u32> = connected.map(|connection| connection.begin_to_finish()).collect();
    let begin = Instant::now();
    for process in ending.into_iter().flat_map(ProcessHandle::open) {
        // After an error or a time-out, the keeper kills it.
        let _ = ProcessHandle::poll(&[&process], Vec::new(), DISCONNECT.saturating_sub(begin.elapsed()));
    }
}

/// A peer on a host, from its start until its test has ended.
#[derive(Clone, Debug)]
pub(crate) struct Stay {
    key: Key,
    has_own_dir: bool,
}

impl Stay {
    /// That of the peer with these options; `None` if it runs on this machine.
    pub(crate) fn of(options: &Arc<StartOptions>) -> Option<Self> {
        Some(Self { key: Key::of(options)?, has_own_dir: options.own_dir })
    }

    pub(crate) fn has_own_dir(&self) -> bool {
        self.has_own_dir
    }

    /// The files in a directory of its host; `None` if the connection is lost.
    pub(crate) async fn fetch(&self, directory: &Path) -> Option<Vec<FetchedFile>> {
        existing(&self.key).filter(|connection| !connection.is_lost())?.fetch(directory).await.ok()
    }

    /// Removes the host that the peer has for itself, if any, and waits until it is gone.
    pub(crate) async fn try_leave(self) -> Result<(), String> {
        match self.take_own_host() {
            Some(connection) => connection.finish().await,
            None => Ok(()),
        }
    }

    /// Does the same for a peer that no report shows. A failure is printed on standard error.
    pub(crate) async fn leave(self) {
        if let Some(connection) = self.take_own_host() {
            connection.abandon().await;
        }
    }

    fn take_own_host(&self) -> Option<Arc<HostConnection>> {
        self.key.peer?;
        let mut hosts = HOSTS.lock();
        let at = hosts.iter().position(|(known, _)| *known == self.key)?;
        hosts.swap_remove(at).1.get()?.as_ref().ok().cloned()
    }

    /// Removes the directory of its test from the host or, with `keeps`, returns where it is: `ssh:db1:/tmp/...`. On this
    /// machine it would be `here`.
    pub(crate) fn clear(&self, here: &Path, keeps: bool) -> Option<PathBuf> {
        let path = existing(&self.key)?.clear(here, keeps);
        keeps.then(|| PathBuf::from(format!("{}:{}", self.key.host, path.display())))
    }
}
