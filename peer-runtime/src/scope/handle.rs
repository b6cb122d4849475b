//! The `Scope` type, which owns the resources of a test or a program and releases them when it ends.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use peer_base::util::timeouts::{Deadline, UNLIMITED};
use peer_node::api::mailbox::Mailboxes;
use peer_node::diag::error::{Error, ErrorKind, Operation};
use peer_node::diag::panic::Record;
use peer_node::node;

use super::barriers::Barriers;
use super::console::{Console, Line, Show};
use super::incidents::Incidents;
use super::lane::Lane;
use super::panics::Panics;
use super::peers::Peers;
use super::printed_panics::PrintedPanic;
use super::program;
use crate::api::observation::Consumers;
use crate::api::options::StartOptions;
use crate::diag::caveat::Caveats;
use crate::diag::fault_band::{BandSpan, FaultBand};
use crate::diag::labels::Labels;
use crate::diag::leak::Leak;
use crate::net::ScopeNetwork;
use crate::origin::{self, Peer, ScopedNames, Snapshot, Start};
use crate::process::host::HostLease;
use crate::resources::Resources;
use crate::util::bounded_log::BoundedLog;

/// How long an ending scope waits for its linked peers to exit, in addition to the longest grace period of their
/// shutdown policies.
const SCOPE_END: Duration = Duration::from_secs(10);

/// How many bytes of comments a test keeps.
const COMMENTS: usize = 1 << 20;
/// The maximum number of fault bands (fault intervals on the timeline) that a test keeps. The oldest are dropped first.
const BANDS: usize = 2_000;

/// The name and the content of a file for the bundle.
pub(crate) type Attachment = (String, Arc<[u8]>);

/// A callback that receives the report when a linked peer with `PeerDown::Crash` goes down.
pub(crate) type Listener = Arc<dyn Fn(String) + Send + Sync>;

/// Owns the resources of a test or a program: its linked peers, mailboxes, console, directory and ports.
///
/// Each test has a scope, which is current on the test's own thread. For a `#[peer_test]`, it is also current on all
/// threads of the test's runtime. On any other thread, call [`enter`](Self::enter). A program that is not a test has
/// one scope, which ends with the program.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let scope = peer::scope().expect("a program has a scope");
/// let thread = std::thread::spawn(move || {
///     let _entered = scope.enter();
///     peer::mailbox::<u32>("inbox") // the same as everywhere else in the scope
/// });
/// # drop(thread.join());
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Scope(pub(super) Arc<ScopeState>);

pub(super) struct ScopeState {
    name: String,
    pub(super) peers: Arc<Peers>,
    pub(super) names: ScopedNames,
    pub(super) mailboxes: Arc<Mailboxes>,
    barriers: Arc<Barriers>,
    pub(super) console: Arc<Console>,
    /// Why the scope ended; set when it ends.
    pub(super) ended: OnceLock<String>,
    /// Notifies the test when a linked peer goes down. `None` in the scope of a program.
    pub(super) listener: Option<Listener>,
    pub(super) leaks: Mutex<Vec<Leak>>,
    pub(super) incidents: Incidents,
    caveats: Arc<Caveats>,
    consumers: Arc<Consumers>,
    /// The scopes of the enclosing groups. This scope may use their peers.
    outer: Vec<Scope>,
    comments: Mutex<BoundedLog<String>>,
    bands: Mutex<BoundedLog<FaultBand>>,
    attachments: Mutex<Vec<Attachment>>,
    lane: Lane,
    network: ScopeNetwork,
    panics: Panics,
    pub(super) resources: Arc<Resources>,
}

impl Scope {
    pub(super) fn of_program() -> Self {
        let mailboxes = Arc::clone(node::route::root());
        // With no owner name given, the directory is named after the executable.
        let (console, resources) = (Console::of_program(), Resources::new(None));
        Self::new("this program".to_owned(), mailboxes, console, None, resources, Vec::new())
    }

    /// Creates the scope of the test `name`. `outer` lists the scopes of the enclosing groups, outermost first. If
    /// `show` is given, it receives the output live; otherwise the scope only logs the output.
    pub(crate) fn of_test(name: String, show: Option<Show>, listener: Listener, outer: Vec<Self>) -> Self {
        let resources = Resources::new(Some(&name));
        Self::new(name, node::route::mailboxes(), Console::of_test(show), Some(listener), resources, outer)
    }

    fn new(
        name: String,
        mailboxes: Arc<Mailboxes>,
        console: Console,
        listener: Option<Listener>,
        resources: Resources,
        outer: Vec<Self>,
    ) -> Self {
        let peers = Arc::<Peers>::default();
        let barriers = Barriers::new(mailboxes.id(), listener.is_some(), Arc::clone(&peers));
        Self(Arc::new(ScopeState {
            name,
            peers,
            names: ScopedNames::default(),
            mailboxes,
            barriers,
            console: Arc::new(console),
            ended: OnceLock::new(),
            listener,
            leaks: Mutex::default(),
            incidents: Incidents::default(),
            caveats: Arc::default(),
            consumers: Arc::default(),
            network: ScopeNetwork::inside(outer.last().map(Self::network)),
            outer,
            comments: Mutex::new(BoundedLog::new(COMMENTS)),
            bands: Mutex::new(BoundedLog::new(BANDS)),
            attachments: Mutex::default(),
            lane: Lane::default(),
            panics: Panics::new(),
            resources: Arc::new(resources),
        }))
    }

    pub(crate) fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the path of the scope's test or group, including the crate name.
    pub(super) fn path(&self) -> String {
        format!("{}::{}", name::of_program(&name::own_path()), self.0.name)
    }

    /// Returns the id of the scope, which is unique within this process.
    pub(crate) fn id(&self) -> u64 {
        self.0.mailboxes.id()
    }

    pub(super) fn is_test(&self) -> bool {
        self.0.listener.is_some()
    }

    pub(super) fn start(&self, options: StartOptions, linked: bool) -> Start {
        if let Err(error) = self.check(Operation::Start) {
            return Start::failed(error);
        }
        origin::start(options, Arc::new(self.clone()), linked)
    }

    /// Returns an error if the scope has ended, or if this process is a node that has not called `peer::node::enter`.
    pub(super) fn check(&self, operation: impl Into<Operation>) -> Result<(), Error> {
        if node::has_not_entered() {
            // Without this check, a test that starts its own executable through a prefix command would start itself
            // recursively forever.
            let what = "this process was started as a node but has not entered";
            let hint = "make `let _node = peer::node::enter();` the first line of its main";
            return Err(Error::new(ErrorKind::NoScope, operation, what).hint(hint));
        }
        match self.0.ended.get() {
            Some(why) => {
                Err(Error::new(ErrorKind::NoScope, operation, format!("the scope of {} has ended: {why}", self.0.name)))
            }
            None => Ok(()),
        }
    }

    /// Every peer that was started in the scope, in its current state.
    pub(crate) fn peers(&self) -> Vec<Snapshot> {
        // Query the barriers only after releasing the lock on the peers. An arrival at a barrier locks the barriers
        // first and then the peers, so the reverse order could deadlock.
        let with_waits = |peer: Snapshot| {
            let waits = self.0.barriers.waits_of(peer.name());
            peer.at_barriers(waits)
        };
        self.0.peers.snapshots().into_iter().map(with_waits).collect()
    }

    /// The labels of the peers that were started in the scope.
    pub(crate) fn labels(&self) -> Labels {
        Labels::new(self.0.names.all())
    }

    pub(crate) fn network(&self) -> &ScopeNetwork {
        &self.0.network
    }

    /// Returns a callback for when the network is lost. In a test, it ends the test; in a program, it prints a note.
    pub(crate) fn on_network_lost(&self) -> impl FnOnce(String) + Send + use<> {
        let (listener, console) = (self.0.listener.clone(), Arc::clone(&self.0.console));
        move |report| match listener {
            Some(listener) => listener(report),
            None => console.note("", &report),
        }
    }

    pub(crate) fn barriers(&self) -> &Arc<Barriers> {
        &self.0.barriers
    }

    /// Returns the scopes of the enclosing groups, outermost first.
    pub(crate) fn outer(&self) -> &[Self] {
        &self.0.outer
    }

    /// Iterates over this scope and the scopes of the enclosing groups.
    pub(crate) fn and_outer(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.outer())
    }

    /// When the scope began.
    pub(crate) fn since(&self) -> Instant {
        self.0.console.since()
    }

    /// Returns the record of unexpected peer exits, and of panics that callers received as errors.
    pub(crate) fn incidents(&self) -> &Incidents {
        &self.0.incidents
    }

    /// Returns the caveats: reasons why a passing test proves less than it appears to.
    pub(crate) fn caveats(&self) -> &Arc<Caveats> {
        &self.0.caveats
    }

    /// Returns the tracker of the scope's history operations and cleanups that are in progress.
    pub(crate) fn consumers(&self) -> &Arc<Consumers> {
        &self.0.consumers
    }

    /// Returns the panics that the scope's peers printed, except those that a caller received as an error.
    pub(crate) fn unknown_panics(&self) -> Vec<PrintedPanic> {
        let mut panics = self.printed_panics();
        self.0.incidents.retain_unknown(&mut panics);
        panics
    }

    /// Returns all panics that the scope's peers printed.
    pub(crate) fn printed_panics(&self) -> Vec<PrintedPanic> {
        self.0.console.panics()
    }

    pub(crate) fn panics(&self) -> &Panics {
        &self.0.panics
    }

    /// The directory and the ports of the scope.
    pub(super) fn resources(&self) -> &Resources {
        if !self.is_test() {
            program::prepare(&self.0.resources, &self.0.console);
        }
        &self.0.resources
    }

    pub(crate) fn directory(&self) -> Option<PathBuf> {
        self.0.resources.priv_dir.made()
    }

    /// Removes the scope's directory if the test `passed`, and returns its path if it is kept. Call this after the
    /// peers have ended. The directory is never removed while surviving peers need it.
    pub(crate) fn clear(&self, passed: bool) -> io::Result<Option<PathBuf>> {
        let own = &self.0.resources.priv_dir;
        if !self.is_needed() {
            return self.clear_now(passed);
        }
        if !passed {
            own.keep();
        }
        Ok(own.made().filter(|_| own.is_kept()))
    }

    /// Returns whether a peer that survives the scope is still running or can be restarted.
    pub(crate) fn is_needed(&self) -> bool {
        self.0.peers.survivors().iter().any(|peer| peer.is_held || !peer.current.life.is_down())
    }

    /// Returns whether the scope may have files on other hosts.
    pub(crate) fn has_other_hosts(&self) -> bool {
        !self.0.peers.host_leases().is_empty()
    }

    /// Like [`clear`](Self::clear), but does not keep the directory for surviving peers.
    pub(crate) fn clear_now(&self, passed: bool) -> io::Result<Option<PathBuf>> {
        self.0.resources.ports.give_back();
        let own = &self.0.resources.priv_dir;
        let leases = self.0.peers.host_leases();
        // If no peer ran on another host, `plan` would only choose a directory name that is never used.
        let here = if leases.is_empty() { None } else { own.plan() };
        let keeps = (!passed || own.is_kept()) && leases.iter().any(HostLease::has_own_dir);
        let there: Vec<_> =
            here.iter().flat_map(|here| leases.iter().filter_map(|lease| lease.clear(here, keeps))).collect();
        Ok(own.end(!passed)?.or_else(|| there.into_iter().next()))
    }

    /// Removes and returns the records of processes that the scope's peers leaked.
    pub(crate) fn leaks(&self) -> Vec<Leak> {
        std::mem::take(&mut *self.0.leaks.lock())
    }

    pub(crate) fn comment(&self, text: String) {
        let bytes = size_of::<String>() + text.len();
        self.0.comments.lock().push(text, bytes);
    }

    pub(crate) fn comments(&self) -> Vec<String> {
        let (mut comments, dropped) = self.0.comments.lock().take();
        if dropped > 0 {
            comments.insert(0, format!("({dropped} earlier comments were dropped)"));
        }
        comments
    }

    /// Returns the record of the test's own output and of its `eventually` attempts.
    pub(crate) fn lane(&self) -> &Lane {
        &self.0.lane
    }

    pub(crate) fn add_band(&self, band: &FaultBand) {
        self.0.bands.lock().push(band.clone(), 1);
    }

    /// Returns the fault bands of this scope and its enclosing groups since this scope began, oldest first.
    pub(crate) fn bands(&self) -> Vec<BandSpan> {
        let mut spans = Vec::new();
        for scope in self.and_outer() {
            spans.extend(scope.0.bands.lock().iter().filter_map(|band| band.span(self.since())));
        }
        spans.sort_by_key(|span| span.at);
        spans
    }

    /// Adds a file to the bundle that the test leaves if it fails. It replaces an earlier file of this name.
    pub(crate) fn attach(&self, name: &str, content: impl Into<Vec<u8>>) {
        let mut attachments = self.0.attachments.lock();
        attachments.retain(|(earlier, _)| earlier != name);
        attachments.push((name.to_owned(), content.into().into()));
    }

    pub(crate) fn attachments(&self) -> Vec<Attachment> {
        self.0.attachments.lock().clone()
    }

    /// Records a panic from a thread of this scope, for the report. Returns false if the caller must print the panic.
    pub(super) fn take_panic(&self, record: &Record, prints_if_live: bool) -> bool {
        let is_printed = prints_if_live && self.0.console.is_live();
        self.0.panics.add(record, is_printed) && !is_printed
    }

    /// Returns the output of the peers of this scope and of `others`, and this scope's own panics, sorted by time.
    /// After a call with `last` set, further panics are printed instead of recorded.
    pub(crate) fn output(&self, others: &[Self], last: bool) -> Vec<Line> {
        let mut lines = self.0.console.kept_with(others.iter().map(|other| &*other.0.console), last);
        lines.extend(self.0.panics.take(last));
        // The sort is stable, so lines with the same timestamp keep their order.
        lines.sort_by_key(|line| line.at);
        lines
    }

    /// Waits until all linked peers that have begun to exit are gone, so that the scope's incidents are complete.
    pub(crate) async fn finish_crashes(&self) {
        for peer in self.0.peers.ending().await {
            peer.life.wait_gone().await;
        }
    }

    /// Ends the scope: stops all linked peers according to their shutdown policies, and waits until they are gone. Any
    /// other peers that are paused are resumed.
    pub(crate) async fn end(&self, why: &str) {
        self.end_before(why, Box::pin(std::future::pending())).await;
    }

    /// Ends the scope, and kills the peers that are not gone when `too_late` completes.
    pub(crate) async fn end_before(&self, why: &str, mut too_late: Pin<Box<dyn Future<Output = ()> + Send + '_>>) {
        // Query the peers before taking the time. A peer that is already down is not queried, so its exit must not be
        // dated after `since`.
        let (ending, since) = (self.0.peers.ending(), Instant::now());
        let ending = tokio::select! {
            biased;
            // A crash that has already begun was not caused by the end of the scope.
            ending = ending => ending,
            () = &mut too_late => {
                too_late = Box::pin(std::future::ready(()));
                Vec::new()
            }
        };
        // The end of the scope also does not cause the crash of a peer that survives the scope.
        let innocent = ending.into_iter().chain(self.0.peers.survivors().into_iter().map(|peer| peer.current));
        self.0.incidents.end(since, innocent.map(|peer| Arc::clone(&peer.identity.name)).collect());
        // If the scope is ended more than once, the first reason is kept.
        let (linked, others) = self.0.peers.close(|| drop(self.0.ended.set(why.to_owned())));
        self.0.mailboxes.close(&format!("the scope of {} has ended", self.0.name));
        self.0.barriers.close(&format!("the scope of {} has ended: {why}", self.0.name));
        self.network().heal_at_end().await;
        for peer in others {
            peer.current().undo_pause().await;
        }
        self.stop(linked, too_late).await;
        if !self.is_needed() {
            self.0.resources.ports.give_back();
        }
    }

    /// Stops these peers according to their shutdown policies, and kills those that are not gone when `too_late`
    /// completes.
    pub(super) async fn stop(&self, peers: Vec<Peer>, too_late: Pin<Box<dyn Future<Output = ()> + Send + '_>>) {
        let longest =
            peers.iter().map(|peer| peer.current().identity.grace()).filter(|grace| *grace != UNLIMITED).max();
        let deadline = Deadline::after(longest.unwrap_or_default().saturating_add(SCOPE_END));
        peers.iter().for_each(|peer| peer.current().life.end_with_scope());
        let in_order = async {
            // Wait for starts in progress. Any start that outlasts the deadline fails, because the scope has ended.
            self.0.peers.started().await;
            all_gone(&peers).await;
        };
        let gone = tokio::select! {
            biased;
            gone = io_thread::within(deadline, in_order) => gone,
            () = too_late => None,
        };
        if gone.is_none() {
            peers.iter().for_each(|peer| peer.current().life.abandon_with_scope());
            all_gone(&peers).await;
        }
        let down = self.0.peers.all().into_iter().filter(|peer| peer.current().life.is_down());
        leave_hosts(down).await;
        self.0.console.flush();
    }
}

async fn all_gone(peers: &[Peer]) {
    for peer in peers {
        peer.current().life.wait_gone().await;
    }
}

/// Concurrently removes the hosts that were created for these peers. Do not pass running peers, which still need their
/// hosts.
async fn leave_hosts(peers: impl Iterator<Item = Peer>) {
    let elsewhere = peers.map(|peer| peer.current()).filter(|peer| peer.identity.host_lease().is_some());
    let leaving: Vec<_> = elsewhere.map(|peer| io_thread::spawn(origin::remove_host(peer))).collect();
    for left in leaving {
        let _ = left.await; // If the task panicked, there is nothing left to wait for.
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").field("name", &self.0.name).finish_non_exhaustive()
    }
}
