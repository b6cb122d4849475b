//! The peers of an attempt, as a report shows them.

use std::time::Instant;

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::{Deadline, QUESTIONS};
use peer_inspect::{Functions, Stacks, Watch};
use peer_node::protocol::registry;
use peer_report::cause::node_facts::Readings;
use peer_report::facts::description::Description;
use peer_report::facts::place::{Place, RunningFunction};
use peer_report::facts::timeline::BandSpan;
use peer_report::problem::Problem;
use peer_report::report::Nodes;
use peer_runtime::origin::Snapshot;
use peer_runtime::os;
use peer_runtime::scope::Scope;

use super::node_panics::NodePanics;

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
    pub(crate) place: Option<Place>,
    /// The async functions that were waiting in the nodes when the snapshot was taken.
    pub(crate) awaits: Vec<RunningFunction>,
}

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
        let readings = Self::of(scope).read_limits();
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
        if !peer_inspect::CAN_INSPECT {
            return peers;
        }
        let ask = |name: &str| peers.all().find(|peer| peer.name() == name)?.copied_stacks(deadline);
        let stacks = Stacks::of(peers.all().filter_map(|peer| Some((peer.id(), peer.process()?.1))).collect(), ask);
        // Thread stacks do not show where async functions are waiting, so the nodes must be asked. Answering runs user
        // code in the node, so ask only if `with_awaits` is true.
        let waiting = peers.all().filter(|peer| with_awaits && !peer.is_at_barrier());
        let awaits = waiting.flat_map(|peer| {
            let places = peer.places(deadline).into_iter();
            places.map(|(function, place)| RunningFunction {
                node: peer.name().to_owned(),
                function,
                place: Place::of_reply(place),
            })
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

    /// Reads the limits of the peers that still run. Call it before anything stops them.
    fn read_limits(&self) -> Readings {
        let (names, pids): (Vec<_>, Vec<_>) =
            self.all().filter_map(|it| Some((it.name().to_owned(), it.local_pid()?))).unzip();
        names.into_iter().zip(os::read_limits(&pids)).collect()
    }

    /// Returns the registered remote functions and the calls in flight, which are needed to interpret the stacks.
    pub(crate) fn functions(&self) -> Functions {
        let all = self.own.iter().chain(&self.of_groups);
        let in_flight = all.flat_map(|peer| peer.called().map(|call| (peer.name().to_owned(), call.to_owned())));
        Functions { remote: registry::paths(), in_flight: in_flight.collect() }
    }

    /// The remote functions that the nodes were running, with their current source locations.
    pub(crate) fn running(&self) -> Vec<RunningFunction> {
        if self.stacks.is_empty() && self.awaits.is_empty() {
            return Vec::new();
        }
        let threads = self.stacks.running(&self.functions());
        let of_thread = |(node, function, trace)| RunningFunction { node, function, place: Place::of(&trace) };
        threads.into_iter().map(of_thread).chain(self.awaits.iter().cloned()).collect()
    }

    /// Describes the peers as plain data.
    pub(super) fn described(&self) -> Nodes {
        let running = self.running();
        let all = |peers: &[Snapshot]| peers.iter().map(|peer| described(peer, &running)).collect();
        Nodes { own: all(&self.own), of_groups: all(&self.of_groups), shared: all(&self.shared) }
    }
}

/// Describes a peer. Adds the current source location to each call in flight, and lists the functions that were started
/// by a cast.
fn described(peer: &Snapshot, running: &[RunningFunction]) -> Description {
    let mut running: Vec<_> = running.iter().filter(|it| it.node == peer.name()).collect();
    let mut description = peer.description_with_places(|call| {
        let at = running.iter().position(|it| it.function == call)?;
        Some(&running.remove(at).place.innermost)
    });
    running.retain(|it| !peer.called().any(|call| call == it.function));
    description.calls.extend(running.iter().map(|it| format!("`{}` {}, by a cast", it.function, it.place.innermost)));
    description
}
