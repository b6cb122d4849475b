//! The state of a peer that persists across restarts: its launch specification and its current
//! process.

use std::any::Any;
use std::ffi::OsString;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use peer_base::diag::node_id::NodeId;
use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use tokio::sync::Notify;

use super::incarnation::Incarnation;
use super::loan::Loan;
use super::own_files::Copied;
use super::scoped_names::ScopedNames;
use crate::faults::clock::ClockDevice;
use crate::faults::device::Device;
use crate::hosts::location::HostLocation;
use crate::options::StartOptions;
use crate::options::kind::PeerKind;
use crate::options::resolved::Resolved;
use crate::output::journal::Journal;
use crate::process::client::SpawnRequest;
use crate::resources::Resources;
use crate::verdicts::leniency::Leniency;
use crate::verdicts::owner::Owner;

/// An owner that keeps track of its peers, so that it can stop them.
pub trait Adopter: Owner {
    /// Marks a start as in progress until the returned guard is dropped.
    fn starting(&self) -> Box<dyn Any + Send>;

    /// Completes when the scope ends.
    fn until_ended(&self) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Assigns an endpoint to the peer if the scope has a network, and rejects options that do not
    /// work in a network.
    fn place(&self, options: &mut StartOptions, label: Option<&Arc<str>>) -> Result<(), Error>;

    fn owned(&self) -> Arc<Resources>;

    fn names(&self) -> &ScopedNames;

    /// The name of the test or group, or `None` for the scope of a program.
    fn test_name(&self) -> Option<&str>;

    /// Returns the path of the directory for the peer with this scoped name, without creating the
    /// directory. Returns `None` if the scope has ended.
    fn planned_dir(&self, name: &str) -> Option<PathBuf>;

    fn make_dir(&self, name: &str) -> Result<PathBuf, Error>;

    /// Like [`make_dir`](Self::make_dir), but returns a path that is short enough to hold a Unix
    /// socket.
    fn make_short_dir(&self, name: &str) -> Result<PathBuf, Error>;

    /// Runs on the thread that asks for the end of `peer`, before that request is sent.
    fn before_end(&self, peer: &Arc<Incarnation>);

    /// Registers `peer` with this owner, unless it is already registered. Fails if the scope has
    /// ended.
    fn adopt(&self, peer: &Arc<Handle>, linked: bool) -> Result<(), Error>;
}

/// How a new peer belongs to its owner.
#[derive(Default)]
pub struct Membership {
    pub linked: bool,
    /// The name that the test's source code uses for the peer.
    pub label: Option<Arc<str>>,
    /// Set if the thread that starts the peer may be working for another test.
    pub loan: Option<Loan>,
}

/// What is needed to start a peer, and to restart it.
#[derive(Clone)]
pub(crate) struct LaunchSpec {
    pub(crate) name: Arc<str>,
    /// The peer's label, and its name within its scope. That name is used in the console, at
    /// barriers, and for the peer's directory.
    pub(crate) id: NodeId,
    /// The host on which the peer runs, or `None` for this machine.
    pub(crate) location: Option<HostLocation>,
    pub(crate) kind: PeerKind,
    pub(crate) options: Arc<Resolved>,
    pub(crate) request: Arc<SpawnRequest>,
    /// The origin's working directory when the peer was first started.
    pub(crate) directory: Option<Arc<Path>>,
    pub(crate) command_line: Arc<[OsString]>,
    pub(crate) owner: Arc<dyn Adopter>,
    pub(crate) linked: bool,
    pub(crate) loan: Option<Loan>,
    pub(crate) disk: Option<Arc<dyn Device>>,
    pub(crate) clock: Option<Arc<dyn ClockDevice>>,
    pub(crate) copied: Arc<Mutex<Copied>>,
    pub(crate) journal: Arc<Mutex<Journal>>,
    pub(crate) leniency: Leniency,
}

impl LaunchSpec {
    /// The name that no other peer may have while this one runs.
    pub(crate) fn reserved_name(&self) -> String {
        self.location.as_ref().map_or_else(
            || self.name.to_string(),
            |location| location.qualify(&self.name),
        )
    }

    /// Returns the spawn request for a restart. It uses the original working directory, even if the
    /// origin has since changed directory.
    pub(crate) fn request_again(&self) -> SpawnRequest {
        let mut request = SpawnRequest::clone(&self.request);
        if request.current_dir.is_none() && self.options.on.is_none() {
            request.current_dir = self.directory.as_deref().map(Path::to_owned);
        }
        request
    }
}

/// A callback that runs after each restart. On failure it returns an error message.
pub type AfterRestart =
    Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// An entry in a linked list of launch specifications, from oldest to newest. Old entries are never
/// freed, because [`Peer::options`](crate::Peer::options) returns references that live as long as
/// the handle.
struct Revision {
    launch_spec: LaunchSpec,
    next: OnceLock<Box<Self>>,
}

impl Revision {
    fn newest(&self) -> &Self {
        std::iter::successors(Some(self), |revision| Some(revision.next.get()?))
            .last()
            .unwrap_or(self)
    }
}

/// Drops the list iteratively, because recursion would overflow the stack on a long list.
impl Drop for Revision {
    fn drop(&mut self) {
        while let Some(mut next) = self.next.take() {
            self.next = std::mem::take(&mut next.next);
        }
    }
}

/// The state that all clones of a [`Peer`](crate::Peer) share.
pub struct Handle {
    first: Revision,
    current: Mutex<Arc<Incarnation>>,
    /// Notified when a restart has replaced `current`.
    pub(crate) replaced: Notify,
    restarting: AtomicBool,
    pub(crate) after_restart: OnceLock<AfterRestart>,
}

impl Handle {
    /// The peer's label and its unique name within its scope.
    pub fn id(&self) -> &NodeId {
        &self.launch_spec().id
    }

    pub fn is(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }

    pub fn has_disk(&self) -> bool {
        self.launch_spec().disk.is_some()
    }

    pub fn has_clock(&self) -> bool {
        self.launch_spec().clock.is_some()
    }

    /// Ends the faults of the disk, and stops counting the reads of the clock, because the test has
    /// ended.
    pub(crate) fn before_final_stop(&self) {
        if !self.current().life.is_down() {
            self.launch_spec()
                .disk
                .iter()
                .for_each(|disk| disk.before_stop(true));
            self.launch_spec()
                .clock
                .iter()
                .for_each(|clock| clock.before_final_stop());
        }
    }

    pub fn is_paused(&self) -> bool {
        let current = self.current();
        current.pause.is_paused() && !current.life.is_down()
    }

    pub fn leniency(&self) -> &Leniency {
        &self.launch_spec().leniency
    }

    /// Completes when a restart has spawned the next process after this call. That process may
    /// still be booting.
    pub fn next_process(&self) -> impl Future<Output = ()> {
        self.replaced.notified()
    }

    /// Describes an injected fault among the peer's output lines.
    pub fn note_fault(&self, text: &str) {
        self.current().console.fault(text);
    }

    /// Sets the callback that runs after each restart. Only the first call to this method has an
    /// effect.
    pub fn after_restart(&self, prepare: AfterRestart) {
        let _ = self.after_restart.set(prepare);
    }

    pub(crate) fn new(launch_spec: LaunchSpec, current: Arc<Incarnation>) -> Arc<Self> {
        Arc::new(Self {
            first: Revision {
                launch_spec,
                next: OnceLock::new(),
            },
            current: Mutex::new(current),
            replaced: Notify::new(),
            restarting: AtomicBool::new(false),
            after_restart: OnceLock::new(),
        })
    }

    /// Returns the newest launch specification, which the next restart uses.
    pub(crate) fn launch_spec(&self) -> &LaunchSpec {
        &self.first.newest().launch_spec
    }

    /// Replaces the launch specification. Call it only while holding [`Restarting`].
    pub(crate) fn revise(&self, launch_spec: LaunchSpec) {
        self.first.newest().next.get_or_init(|| {
            Box::new(Revision {
                launch_spec,
                next: OnceLock::new(),
            })
        });
    }

    pub fn current(&self) -> Arc<Incarnation> {
        Arc::clone(&self.current.lock())
    }

    pub(crate) fn replace(&self, current: Arc<Incarnation>) {
        let old = self.current();
        current.history.inherit(
            &old.history,
            old.identity.since..current.identity.since,
            old.has_crashed(),
        );
        *self.current.lock() = current;
        self.replaced.notify_waiters();
    }

    pub(crate) fn adopt(self: &Arc<Self>) -> Result<(), Error> {
        let LaunchSpec { owner, linked, .. } = self.launch_spec();
        owner.adopt(self, *linked)
    }
}

/// A guard that marks a restart or power loss of a peer as in progress. A peer has at most one such
/// guard at a time.
pub(crate) struct Restarting(Arc<Handle>);

impl Restarting {
    /// Returns `None` if another restart is in progress.
    pub(crate) fn new(handle: &Arc<Handle>) -> Option<Self> {
        (!handle.restarting.swap(true, Ordering::AcqRel)).then(|| Self(Arc::clone(handle)))
    }
}

impl Drop for Restarting {
    fn drop(&mut self) {
        self.0.restarting.store(false, Ordering::Release);
    }
}
