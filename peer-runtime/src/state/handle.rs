//! The state of a peer that persists across restarts: its launch specification and its current
//! process.

use std::any::Any;
use std::ffi::OsString;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use peer_base::diag::node_id::NodeId;
use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use tokio::sync::Notify;

use super::crash_log::CrashLog;
use super::dropped_object::DroppedObject;
use super::incarnation::Incarnation;
use super::kept_children::KeptChildren;
use super::own_files::CopyRecord;
use super::pool_thread::PoolThread;
use super::scoped_names::ScopedNames;
use crate::faults::clock::ClockDevice;
use crate::faults::disk::DiskDevice;
use crate::hosts::location::HostLocation;
use crate::options::StartOptions;
use crate::options::peer_kind::PeerKind;
use crate::options::resolved::ResolvedOptions;
use crate::output::journal::Journal;
use crate::process::client::SpawnRequest;
use crate::resources::ScopeResources;
use crate::verdicts::fault_allowances::FaultAllowances;
use crate::verdicts::owner::PeerOwner;

/// The code that asks for the end of a peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndRequester {
    /// The drop of a [`PeerGuard`](crate::PeerGuard).
    Guard,
    /// Any caller of a method of `Peer`, which may be a `Drop` of the user.
    Unknown,
}

/// An owner that keeps track of its peers, so that it can stop them.
pub(crate) trait OwningScope: PeerOwner {
    /// Marks a start as in progress until the returned guard is dropped.
    fn track_start(&self) -> Box<dyn Any + Send>;

    /// Makes the calling thread belong to the scope until the returned guard is dropped.
    #[cfg(erlang)]
    fn enter_thread(&self) -> Box<dyn Any>;

    /// Completes when the scope ends.
    fn until_ended(&self) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Assigns an endpoint to the peer if the scope has a network, and rejects options that do not
    /// work in a network.
    fn assign_endpoint(
        &self,
        options: &mut StartOptions,
        label: Option<&Arc<str>>,
    ) -> Result<(), Error>;

    fn owned_resources(&self) -> Arc<ScopeResources>;

    fn names(&self) -> &ScopedNames;

    fn kept_children(&self) -> &KeptChildren;

    fn crash_log(&self) -> Arc<CrashLog>;

    /// The name of the test or group, or `None` for the scope of a program.
    fn test_name(&self) -> Option<&str>;

    /// Returns the path of the directory for the peer with this scoped name, without creating the
    /// directory. Returns `None` if the scope has ended.
    fn planned_dir(&self, name: &str) -> Option<PathBuf>;

    /// Creates the directory for the peer with this scoped name, and returns its path.
    fn make_dir(&self, name: &str) -> Result<PathBuf, Error>;

    /// Like [`make_dir`](Self::make_dir), but returns a path that is short enough to hold a Unix
    /// socket.
    fn make_short_dir(&self, name: &str) -> Result<PathBuf, Error>;

    /// Runs on the thread that asks for the end of `peer`, before that request is sent.
    fn before_end_request(&self, peer: &Arc<Incarnation>, requester: EndRequester);

    /// Lets the node drop `object`, after the objects that the caller has dropped before. In a
    /// test, that waits until the test has shown that it is not failing.
    fn drop_object(&self, object: DroppedObject);

    /// Registers `peer` with this owner, unless it is already registered. Fails if the scope has
    /// ended.
    fn adopt(&self, peer: &Arc<PeerHandle>, linked: bool) -> Result<(), Error>;
}

/// How a new peer belongs to its owner.
#[derive(Default)]
pub(crate) struct ScopeMembership {
    pub linked: bool,
    /// The name that the test's source code uses for the peer.
    pub label: Option<Arc<str>>,
    /// Set if the thread that starts the peer may be working for another test.
    pub pool_thread: Option<PoolThread>,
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
    pub(crate) options: Arc<ResolvedOptions>,
    pub(crate) request: Arc<SpawnRequest>,
    /// The origin's working directory when the peer was first started.
    pub(crate) origin_dir: Option<Arc<Path>>,
    pub(crate) command_line: Arc<[OsString]>,
    /// The command line of the first process with these options. Each start of an Erlang node adds
    /// to `command_line`.
    pub(crate) spawned_command_line: Arc<OnceLock<Arc<[OsString]>>>,
    pub(crate) owner: Arc<dyn OwningScope>,
    pub(crate) linked: bool,
    pub(crate) pool_thread: Option<PoolThread>,
    pub(crate) disk: Option<Arc<dyn DiskDevice>>,
    pub(crate) clock: Option<Arc<dyn ClockDevice>>,
    pub(crate) copied_files: Arc<Mutex<CopyRecord>>,
    pub(crate) journal: Arc<Mutex<Journal>>,
    /// What the faults in effect excuse: an exit, or a slow boot.
    pub(crate) allowances: FaultAllowances,
}

impl LaunchSpec {
    /// The name that no other peer may have while this one runs.
    pub(crate) fn reserved_name(&self) -> String {
        reserved_name(&self.name, self.location.as_ref())
    }

    /// Returns the spawn request for a restart. It uses the original working directory, even if the
    /// origin has since changed directory.
    pub(crate) fn restart_request(&self) -> SpawnRequest {
        let mut request = SpawnRequest::clone(&self.request);
        let is_on_this_machine = self.options.on.is_none();
        if request.current_dir.is_none() && is_on_this_machine {
            request.current_dir = self.origin_dir.as_deref().map(Path::to_owned);
        }
        request
    }
}

/// Returns the name to reserve for a peer. It includes the host, if that is not this machine.
pub(crate) fn reserved_name(name: &str, location: Option<&HostLocation>) -> String {
    match location {
        Some(location) => location.qualify(name),
        None => name.to_owned(),
    }
}

/// A callback that runs after each restart. On failure it returns an error message.
pub type AfterRestart =
    Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// Who has asked for a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartedBy {
    /// The test's own code. Such a restart ends the objects of the node for good.
    Test,
    /// The nemesis or the final phase of a history, which then brings the objects back.
    Library,
}

/// An entry in a linked list of launch specifications, from oldest to newest. Old entries are never
/// freed, because [`Peer::options`](crate::Peer::options) returns references that live as long as
/// the handle.
struct LaunchSpecRevision {
    launch_spec: LaunchSpec,
    next: OnceLock<Box<Self>>,
}

impl LaunchSpecRevision {
    fn newest(&self) -> &Self {
        let mut revision = self;
        while let Some(next) = revision.next.get() {
            revision = next;
        }
        revision
    }
}

/// Drops the list iteratively, because recursion would overflow the stack on a long list.
impl Drop for LaunchSpecRevision {
    fn drop(&mut self) {
        while let Some(mut next) = self.next.take() {
            self.next = std::mem::take(&mut next.next);
        }
    }
}

/// The state that all clones of a [`Peer`](crate::Peer) share.
pub struct PeerHandle {
    first_revision: LaunchSpecRevision,
    current: Mutex<Arc<Incarnation>>,
    /// Notified when a restart has replaced `current`.
    pub(crate) replaced: Notify,
    restarting: AtomicBool,
    restarts_by_test: AtomicU64,
    pub(crate) after_restart: OnceLock<AfterRestart>,
}

impl PeerHandle {
    /// The peer's label and its unique name within its scope.
    pub fn id(&self) -> &NodeId {
        &self.launch_spec().id
    }

    pub fn is_same_peer(&self, other: &Self) -> bool {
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
        if self.current().lifecycle.is_down() {
            return;
        }

        let launch_spec = self.launch_spec();
        if let Some(disk) = &launch_spec.disk {
            disk.before_final_stop();
        }
        if let Some(clock) = &launch_spec.clock {
            clock.before_final_stop();
        }
    }

    pub fn is_paused(&self) -> bool {
        let current = self.current();
        current.pause.is_paused() && !current.lifecycle.is_down()
    }

    pub fn allowances(&self) -> &FaultAllowances {
        &self.launch_spec().allowances
    }

    /// Completes when a restart has spawned the next process after this call. That process may
    /// still be booting.
    pub fn next_process(&self) -> impl Future<Output = ()> {
        self.replaced.notified()
    }

    /// Describes an injected fault among the peer's output lines.
    pub fn note_fault(&self, text: &str) {
        self.current().console.note_fault(text);
    }

    /// Sets the callback that runs after each restart. Only the first call to this method has an
    /// effect.
    pub fn set_after_restart(&self, callback: AfterRestart) {
        let _ = self.after_restart.set(callback);
    }

    pub(crate) fn new(launch_spec: LaunchSpec, current: Arc<Incarnation>) -> Arc<Self> {
        Arc::new(Self {
            first_revision: LaunchSpecRevision {
                launch_spec,
                next: OnceLock::new(),
            },
            current: Mutex::new(current),
            replaced: Notify::new(),
            restarting: AtomicBool::new(false),
            restarts_by_test: AtomicU64::new(0),
            after_restart: OnceLock::new(),
        })
    }

    /// Returns the newest launch specification, which the next restart uses.
    pub(crate) fn launch_spec(&self) -> &LaunchSpec {
        &self.first_revision.newest().launch_spec
    }

    /// Replaces the launch specification. Call it only while holding [`RestartGuard`].
    pub(crate) fn set_launch_spec(&self, launch_spec: LaunchSpec) {
        // The guard excludes other writers, so `next` of the newest entry is still empty.
        self.first_revision.newest().next.get_or_init(|| {
            Box::new(LaunchSpecRevision {
                launch_spec,
                next: OnceLock::new(),
            })
        });
    }

    /// Returns the newest process of the peer, which may be down.
    pub fn current(&self) -> Arc<Incarnation> {
        Arc::clone(&self.current.lock())
    }

    /// How many of the peer's processes the test's own code has started by a restart.
    pub(crate) fn restarts_by_test(&self) -> u64 {
        self.restarts_by_test.load(Ordering::Acquire)
    }

    /// Makes `new` the current process, and gives it the timeline of the earlier ones.
    pub(crate) fn replace_incarnation(&self, new: Arc<Incarnation>, by: RestartedBy) {
        if by == RestartedBy::Test {
            self.restarts_by_test.fetch_add(1, Ordering::AcqRel);
        }

        let old = self.current();
        let old_lifetime = old.identity.spawned_at..new.identity.spawned_at;
        let crashed_lifetime = old.has_crashed().then_some(old_lifetime);
        new.activities.inherit(&old.activities, crashed_lifetime);

        *self.current.lock() = new;
        self.replaced.notify_waiters();
    }

    /// Registers the peer with its scope, unless it is registered. Fails if the scope has ended.
    pub(crate) fn register_with_owner(self: &Arc<Self>) -> Result<(), Error> {
        let LaunchSpec { owner, linked, .. } = self.launch_spec();
        owner.adopt(self, *linked)
    }
}

/// A guard that marks a restart or power loss of a peer as in progress. A peer has at most one such
/// guard at a time.
pub(crate) struct RestartGuard(Arc<PeerHandle>);

impl RestartGuard {
    /// Returns `None` if another restart is in progress.
    pub(crate) fn try_acquire(handle: &Arc<PeerHandle>) -> Option<Self> {
        let was_restarting = handle.restarting.swap(true, Ordering::AcqRel);
        if was_restarting {
            return None;
        }
        Some(Self(Arc::clone(handle)))
    }
}

impl Drop for RestartGuard {
    fn drop(&mut self) {
        self.0.restarting.store(false, Ordering::Release);
    }
}
