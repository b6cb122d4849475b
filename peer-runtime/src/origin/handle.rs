//! A peer across its restarts: how it starts, and its current process.

use std::any::Any;
use std::ffi::OsString;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::broadcast;

use super::incarnation::Incarnation;
use super::kind::PeerKind;
use super::spool::Spool;
use crate::api::options::StartOptions;
use crate::api::owner::Owner;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::diag::error::Error;
use crate::disk::Device;
use crate::process::client::SpawnRequest;
use crate::process::launch;
use crate::util::mutex::Mutex;

/// How many exits of one peer wait for a listener that is busy.
const EXITS: usize = 8;

/// An owner that keeps its peers, so that it can end them.
pub(crate) trait Adopter: Owner {
    /// Reports that a start is in progress, until the result is dropped.
    fn starting(&self) -> Box<dyn Any + Send>;

    /// Completes when the scope ends.
    fn until_ended(&self) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// The directory of the peer `name`, whether it exists or not. `None` if the scope has ended.
    fn planned_dir(&self, name: &str) -> Option<PathBuf>;

    fn make_dir(&self, name: &str) -> Result<PathBuf, Error>;

    /// Like [`make_dir`](Self::make_dir), by a path that leaves room for a Unix socket.
    fn make_short_dir(&self, name: &str) -> Result<PathBuf, Error>;

    /// Keeps `peer`, unless it already does. Fails if the scope has ended.
    fn adopt(&self, peer: &Arc<Handle>, linked: bool) -> Result<(), Error>;
}

/// What is needed to start a peer, and to restart it.
#[derive(Clone)]
pub(super) struct LaunchSpec {
    pub(super) name: Arc<str>,
    pub(super) kind: PeerKind,
    /// The options, with the name of the peer.
    pub(super) options: Arc<StartOptions>,
    pub(super) request: Arc<SpawnRequest>,
    /// The origin's directory at the first start.
    directory: Option<Arc<Path>>,
    pub(super) command_line: Arc<[OsString]>,
    pub(super) owner: Arc<dyn Adopter>,
    pub(super) linked: bool,
    pub(super) disk: Option<Device>,
    /// The directory on another host that has the peer's files.
    pub(super) copied_to: Arc<Mutex<Option<PathBuf>>>,
    pub(super) spool: Arc<Mutex<Spool>>,
    /// Announces the unexpected exits of all its processes.
    pub(super) exits: broadcast::Sender<Arc<UnexpectedExit>>,
}

impl LaunchSpec {
    pub(super) fn new(
        name: String,
        mut options: StartOptions,
        request: SpawnRequest,
        owner: Arc<dyn Adopter>,
        linked: bool,
        disk: Option<Device>,
    ) -> Self {
        options.name = Some(name.clone());
        let command_line = launch::command_line(&request).into();
        // If it is unknown, a restart uses the current directory.
        let directory = std::env::current_dir().ok().map(Into::into);
        let (options, request) = (Arc::new(options), Arc::new(request));
        Self {
            name: name.into(),
            kind: PeerKind::of(&options),
            exits: broadcast::channel(EXITS).0,
            options,
            request,
            directory,
            command_line,
            owner,
            linked,
            disk,
            copied_to: Arc::default(),
            spool: Arc::default(),
        }
    }

    /// The request of a restart. It uses the same directory, even if the origin has changed its own.
    pub(super) fn request_again(&self) -> SpawnRequest {
        let mut request = SpawnRequest::clone(&self.request);
        if request.current_dir.is_none() && self.options.on.is_none() {
            request.current_dir = self.directory.as_deref().map(Path::to_owned);
        }
        request
    }
}

/// Runs after a restart. The error is a text.
pub(crate) type AfterRestart = Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// What all clones of a [`Peer`](crate::Peer) share.
pub(crate) struct Handle {
    pub(super) launch_spec: LaunchSpec,
    current: Mutex<Arc<Incarnation>>,
    restarting: AtomicBool,
    pub(super) after_restart: OnceLock<AfterRestart>,
}

impl Handle {
    pub(super) fn new(launch_spec: LaunchSpec, current: Arc<Incarnation>) -> Arc<Self> {
        Arc::new(Self {
            launch_spec,
            current: Mutex::new(current),
            restarting: AtomicBool::new(false),
            after_restart: OnceLock::new(),
        })
    }

    pub(super) fn current(&self) -> Arc<Incarnation> {
        Arc::clone(&self.current.lock())
    }

    pub(super) fn replace(&self, current: Arc<Incarnation>) {
        let old = self.current();
        current.history.inherit(&old.history, old.identity.since..current.identity.since, old.has_crashed());
        *self.current.lock() = current;
    }

    pub(super) fn adopt(self: &Arc<Self>) -> Result<(), Error> {
        self.launch_spec.owner.adopt(self, self.launch_spec.linked)
    }
}

/// The restart or power loss of a peer that is in progress. There is only one at a time.
pub(super) struct Restarting(Arc<Handle>);

impl Restarting {
    /// Returns `None` if another restart is in progress.
    pub(super) fn new(handle: &Arc<Handle>) -> Option<Self> {
        (!handle.restarting.swap(true, Ordering::AcqRel)).then(|| Self(Arc::clone(handle)))
    }
}

impl Drop for Restarting {
    fn drop(&mut self) {
        self.0.restarting.store(false, Ordering::Release);
    }
}
