//! The peers of an attempt, as a report shows them.

use std::time::Instant;

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::{Deadline, QUESTIONS};
use peer_inspect::{Functions, Stacks, Watch};
use peer_node::protocol::registry;

use super::node_facts::Readings;
use super::node_panics::NodePanics;
use super::problem::Problem;
use crate::diag::fault_band::BandSpan;
use crate::origin::Snapshot;
use crate::scope::Scope;

/// The peers as they were when the attempt ended.
#[derive(Clone, Default)]
pub(crate) struct Peers {
    /// When the attempt began.
    pub(crate) since: Option<Instant>,
    pub(crate) own: Vec<Snapshot>,
    /// The barriers at which the test itself waited, and for how long.
    pub(crate) barriers: Vec<String>,
    /// The peers of the groups around the test.
    pub(crate) of_groups: Vec<Snapshot>,
    /// Peers that other tests have started, and that this test may depend on. Their stacks are not captured.
    pub(crate) shared: Vec<Snapshot>,
    /// The long-lasting faults that were injected before the attempt ended.
    pub(crate) bands: Vec<BandSpan>,
    /// The stacks of the peers that were still running, if the test failed.
    pub(crate) stacks: Stacks,
    pub(crate) panics: NodePanics,
    /// The resource usage and the limits of the peers, if the test failed.
    pub(crate) readings: Readings,
    /// The source location at which the test itself was waiting when it timed out.
    pub(crate) place: Option<String>,
    /// The async functions that were waiting in the nodes when the snapshot was taken.
    pub(crate) awaits: Vec<FunctionPlace>,
}

/// A node name, a function that the node is running, and the function's current source location.
pub(crate) type FunctionPlace = (String, String, String);

impl Peers {
    /// Takes a snapshot of the peers of this scope and of the groups around it.
    pub(crate) fn of(scope: &Scope) -> Self {
        let of_groups = scope.outer().iter().flat_map(Scope::peers).collect();
        let (since, barriers) = (Some(scope.since()), scope.barriers().waits_of_own_threads());
        let (own, shared) = (scope.peers(), scope.shared_peers());
        Self { since, own, barriers, of_groups, shared, bands: scope.bands(), ..Self::default() }
    }

    /// Like [`of`](Self::of), but after a failure it also captures the peers' stacks, because the cause may be on
    /// another node.
    pub(crate) fn after(scope: &Scope, problem: Option<&Problem>) -> Self {
        let is_failure = |problem: &&Problem| !problem.is_skip();
        let Some(problem) = problem.filter(is_failure) else { return Self::of(scope) };
        let readings = Readings::take(Self::of(scope).all());
        let deadline = Deadline::after(QUESTIONS);
        let peers = Self::sampled(scope, problem.is_timeout(), deadline);
        let left = deadline.left();
        peers.stacks.inspect(problem.at(), matches!(problem, Problem::Interrupted), &peers.functions());
        Self { panics: NodePanics::ask(scope, peers.all(), Deadline::after(left)), readings, ..peers }
    }

    /// Monitors the connections to the peers until the returned `Watch` is dropped, so that [`after`](Self::after) can
    /// report the requests that are unanswered.
    pub(crate) fn watch(scope: &Scope) -> Watch {
        let scope = scope.clone();
        Watch::start(move || scope.and_outer().flat_map(Scope::peers).filter_map(|peer| peer.process()?.1).collect())
    }

    /// Like [`of`](Self::of), but also captures the stacks. If `with_awaits` is true, also finds where async functions
    /// are waiting.
    #[cfg(feature = "harness")]
    pub(crate) fn looked_at(scope: &Scope, with_awaits: bool, deadline: Deadline) -> Self {
        let peers = Self::sampled(scope, with_awaits, deadline);
        peers.stacks.inspect(Instant::now(), false, &peers.functions());
        peers
    }

    fn sampled(scope: &Scope, with_awaits: bool, deadline: Deadline) -> Self {
        let peers = Self::of(scope);
        if !cfg!(stacks) {
            return peers;
        }
        let ask = |name: &str| peers.all().find(|peer| peer.name() == name)?.copied_stacks(deadline);
        let stacks = Stacks::of(peers.all().filter_map(|peer| Some((peer.id(), peer.process()?.1))).collect(), ask);
        // Thread stacks do not show where async functions are waiting, so the nodes must be asked. Answering runs user
        // code in the node, so ask only if `with_awaits` is true.
        let waiting = peers.all().filter(|peer| with_awaits && !peer.is_at_barrier());
        let awaits = waiting.flat_map(|peer| {
            let places = peer.places(deadline).into_iter();
            places.map(|(function, place)| (peer.name().to_owned(), function, place))
        });
        Self { awaits: awaits.collect(), stacks, ..peers }
    }

    pub(crate) fn has_any(&self) -> bool {
        self.all().chain(&self.shared).next().is_some()
    }

    /// All peers, in the order in which a report lists them.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &Snapshot> {
        self.all().chain(&self.shared)
    }

    /// Returns the id of the node with this name. The node does not have to be one of these peers.
    pub(super) fn id(&self, name: &str) -> NodeId {
        self.listed().find(|peer| peer.name() == name).map_or_else(|| NodeId::named(name), Snapshot::id)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Snapshot> {
        self.own.iter().chain(&self.of_groups)
    }

    /// Describes where the nodes' threads were, and where their async functions were waiting.
    #[cfg(feature = "harness")]
    pub(crate) fn places(&self) -> String {
        let awaits = self.awaits.iter();
        let awaits = awaits.map(|(node, function, place)| format!("\n{node}\n  `{function}` waits {place}\n"));
        self.stacks.text() + &awaits.collect::<String>()
    }

    /// Returns the registered remote functions and the calls in flight, which are needed to interpret the stacks.
    pub(crate) fn functions(&self) -> Functions {
        let all = self.own.iter().chain(&self.of_groups);
        let in_flight = all.flat_map(|peer| peer.called().map(|call| (peer.name().to_owned(), call.to_owned())));
        Functions { remote: registry::paths(), in_flight: in_flight.collect() }
    }

    /// The remote functions that the nodes were running, with their current source locations.
    pub(crate) fn running(&self) -> Vec<FunctionPlace> {
        if self.stacks.is_empty() && self.awaits.is_empty() {
            return Vec::new();
        }
        let threads = self.stacks.running(&self.functions());
        threads.into_iter().chain(self.awaits.iter().cloned()).collect()
    }
}
