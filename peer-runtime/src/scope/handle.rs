//! The `Scope` type, which owns the resources of a test or of the whole process, and releases them
//! when it ends.

use std::fmt;
use std::sync::{Arc, OnceLock};

use peer_base::util::name;
use peer_node::api::mailbox::Mailboxes;
use peer_node::diag::error::{Error, ErrorKind, Operation};
use peer_node::node;

use super::barriers::Barriers;
use super::end::cleanups::Cleanups;
use super::end::{program, stop_order};
use super::lane::Lane;
use super::peers::Peers;
use super::time_off::TimeOff;
use crate::control::boot::{self, Start};
use crate::faults::network::ScopeNetwork;
use crate::faults::session::OnLost;
use crate::options::StartOptions;
use crate::output::transcript::{Show, Transcript};
use crate::process::client::leader_of_run;
use crate::resources::Resources;
use crate::state::handle::Membership;
use crate::state::loan::Loans;
use crate::state::scoped_names::ScopedNames;
use crate::verdicts::incidents::Incidents;
use crate::verdicts::observation::Consumers;
use crate::verdicts::teardown::Teardown;
use crate::verdicts::warning::Policy;

mod explorations;
mod records;
pub(crate) mod stop;

pub use explorations::Replayable;
pub use records::{Attachment, Dump, SharedServers};

/// A callback that receives the report when a linked peer with `PeerDown::Crash` goes down.
pub(crate) type OnCrash = Arc<dyn Fn(String) + Send + Sync>;

/// Owns the resources of a test or of the whole process. Users see it through [`crate::Scope`].
#[derive(Clone)]
pub struct Scope(pub(crate) Arc<ScopeState>);

pub(crate) struct ScopeState {
    name: String,
    pub(super) peers: Arc<Peers>,
    pub(super) names: ScopedNames,
    pub(super) mailboxes: Arc<Mailboxes>,
    barriers: Arc<Barriers>,
    pub(super) transcript: Arc<Transcript>,
    /// Why the scope ended; set when it ends.
    pub(super) ended: OnceLock<String>,
    /// Notifies the test when a linked peer goes down. `None` in the root scope, which belongs to
    /// no test.
    pub(super) listener: Option<OnCrash>,
    incidents: Arc<Incidents>,
    consumers: Arc<Consumers>,
    /// The scopes of the enclosing groups. This scope may use their peers.
    outer: Vec<Scope>,
    lane: Lane,
    pub(super) loans: Loans,
    pub(super) teardown: Teardown,
    time_off: TimeOff,
    pub(super) test_options: OnceLock<StartOptions>,
    cleanups: Cleanups,
    network: ScopeNetwork,
    records: records::ReportRecords,
    explorations: explorations::Explorations,
    /// What the nemesis and the histories record. Its type belongs to `peer-faults`.
    trial: OnceLock<Arc<dyn std::any::Any + Send + Sync>>,
    pub(super) resources: Arc<Resources>,
}

impl Scope {
    pub(crate) fn of_program() -> Self {
        let mailboxes = Arc::clone(node::route::root());
        // With no owner name given, the directory is named after the executable.
        let (transcript, resources) = (
            Transcript::of_program(),
            Resources::new(None, leader_of_run),
        );
        let scope = Self::new(
            "this program".to_owned(),
            mailboxes,
            transcript,
            None,
            resources,
            Vec::new(),
        );
        scope.incidents().opened();
        scope
    }

    /// Creates the scope of the test `name`. `outer` lists the scopes of the enclosing groups,
    /// outermost first. If `show` is given, it receives the output live; otherwise the scope only
    /// logs the output.
    pub fn of_test(name: String, show: Option<Show>, listener: OnCrash, outer: Vec<Self>) -> Self {
        let resources = Resources::new(Some(&name), leader_of_run);
        Self::new(
            name,
            node::route::mailboxes(),
            Transcript::of_test(show),
            Some(listener),
            resources,
            outer,
        )
    }

    fn new(
        name: String,
        mailboxes: Arc<Mailboxes>,
        transcript: Transcript,
        listener: Option<OnCrash>,
        resources: Resources,
        outer: Vec<Self>,
    ) -> Self {
        let peers = Arc::<Peers>::default();
        let barriers = Barriers::new(mailboxes.id(), listener.is_some(), Arc::clone(&peers));
        let policy = outer.last().map_or_else(Policy::of_environment, |it| {
            it.incidents().policy().inherited()
        });
        Self(Arc::new(ScopeState {
            name,
            peers,
            names: ScopedNames::default(),
            mailboxes,
            barriers,
            transcript: Arc::new(transcript),
            ended: OnceLock::new(),
            listener,
            incidents: Arc::new(Incidents::new(policy)),
            consumers: Arc::default(),
            network: ScopeNetwork::inside(outer.last().map(Self::network)),
            outer,
            lane: Lane::default(),
            loans: Loans::default(),
            teardown: Teardown::default(),
            time_off: TimeOff::default(),
            test_options: OnceLock::new(),
            cleanups: Cleanups::default(),
            records: records::ReportRecords::new(),
            explorations: Default::default(),
            trial: OnceLock::new(),
            resources: Arc::new(resources),
        }))
    }

    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The error text for a wait that the end of the scope fails.
    pub(super) fn text_of_end(&self) -> String {
        format!("the scope of {} has ended", self.0.name)
    }

    /// Returns the path of the scope's test or group, including the crate name.
    pub(super) fn path(&self) -> String {
        format!("{}::{}", name::of_program(&name::own_path()), self.0.name)
    }

    /// Returns the id of the scope, which is unique within this process.
    pub fn id(&self) -> u64 {
        self.0.mailboxes.id()
    }

    pub fn is_test(&self) -> bool {
        self.0.listener.is_some()
    }

    pub fn start(&self, options: StartOptions, membership: Membership) -> Start {
        if let Err(error) = self.check(Operation::Start) {
            return Start::failed(error);
        }
        let (start, peers) = (
            boot::start(options, Arc::new(self.clone()), membership),
            Arc::clone(&self.0.peers),
        );
        stop_order::timed(start, move |peer, span| peers.record_start(peer, span))
    }

    /// Returns an error if the scope has ended, or if this process is a node that has not called
    /// `peer::node::enter`.
    pub(super) fn check(&self, operation: impl Into<Operation>) -> Result<(), Error> {
        if node::has_not_entered() {
            // A test may start its own executable as a node through a wrapper command. Without this
            // check, that node would run the test again, and so on forever.
            let what = "this process was started as a node but has not called `peer_node::enter()`";
            let hint =
                "make `let _node = peer_node::enter();` the first line of this executable's `main`";
            return Err(Error::new(ErrorKind::NoScope, operation, what).hint(hint));
        }
        match self.0.ended.get() {
            Some(why) => Err(Error::new(
                ErrorKind::NoScope,
                operation,
                format!("{}: {why}", self.text_of_end()),
            )),
            None => Ok(()),
        }
    }

    pub fn network(&self) -> &ScopeNetwork {
        &self.0.network
    }

    /// Returns the callback to run if the test network fails. In a test, the callback ends the
    /// test. Outside a test, it prints a note.
    pub fn on_network_lost(&self) -> OnLost {
        let (listener, transcript) = (self.0.listener.clone(), Arc::clone(&self.0.transcript));
        Box::new(move |report| match listener {
            Some(listener) => listener(report),
            None => transcript.note("", &report),
        })
    }

    pub fn barriers(&self) -> &Arc<Barriers> {
        &self.0.barriers
    }

    /// Returns the scopes of the enclosing groups, outermost first.
    pub fn outer(&self) -> &[Self] {
        &self.0.outer
    }

    /// Iterates over this scope and the scopes of the enclosing groups.
    pub fn and_outer(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.outer())
    }

    pub fn incidents(&self) -> &Arc<Incidents> {
        &self.0.incidents
    }

    /// Returns the record of the scope's nemesis and histories. The first call creates it with
    /// `new`.
    pub fn trial<T: Send + Sync + 'static>(&self, new: impl FnOnce() -> Arc<T>) -> Arc<T> {
        Arc::clone(self.0.trial.get_or_init(|| new()))
            .downcast()
            .expect("all trials have the same type")
    }

    /// Returns the counter of the history operations and cleanup jobs that are in progress. While
    /// one of them runs, a peer's error may go to that operation or job and never reach the test.
    pub fn consumers(&self) -> &Arc<Consumers> {
        &self.0.consumers
    }

    /// The directory and the ports of the scope.
    pub(super) fn resources(&self) -> &Resources {
        if !self.is_test() {
            program::prepare(&self.0.resources, &self.0.transcript);
        }
        &self.0.resources
    }

    pub fn time_off(&self) -> &TimeOff {
        &self.0.time_off
    }

    /// Returns the record of the test's own output and of its `eventually` attempts.
    pub fn lane(&self) -> &Lane {
        &self.0.lane
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope")
            .field("name", &self.0.name)
            .finish_non_exhaustive()
    }
}
