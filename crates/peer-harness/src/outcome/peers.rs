//! The peers of an attempt, as a report shows them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::{Deadline, QUESTIONS};
use peer_inspect::{Functions, Stacks, Watch};
use peer_node::protocol::registry;
use peer_report::cause::evidence::MissedBarrier;
use peer_report::facts::description::Description;
use peer_report::facts::place::{Place, RunningFunction};
use peer_report::facts::timeline::BandSpan;
use peer_report::foreign::client_errors::mentions_timeout;
use peer_report::problem::Problem;
use peer_report::report::Nodes;
use peer_runtime::scope::{self, Dropping, Scope, View};
use peer_runtime::snapshot::Snapshot;

use super::node_panics::NodePanics;
use super::readings::Readings;

/// If a test fails within this time after `eventually` returned an error, the failure is attributed
/// to that error.
pub(super) const AT_ONCE: Duration = Duration::from_millis(250);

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
    /// Peers that other tests have started, and that this test may depend on. Their stacks are not
    /// captured.
    pub(crate) shared: Vec<Snapshot>,
    /// The long-lasting faults that were injected before the attempt ended.
    pub(crate) bands: Vec<BandSpan>,
    /// The stacks of the peers that were still running, if the test failed.
    pub(crate) stacks: Stacks,
    pub(crate) panics: NodePanics,
    /// The limits and the processes of the peers, if the test failed.
    pub(crate) readings: Readings,
    /// The source location at which the test itself was waiting when it timed out.
    pub(crate) place: Option<Place>,
    /// The async functions that were waiting in the nodes when the snapshot was taken.
    pub(crate) awaits: Vec<RunningFunction>,
}

/// The peers as they were before a guard ended one of them.
struct BeforeDrop {
    peers: Peers,
    at: Instant,
    is_inspected: bool,
}

/// The failure for which the peers are inspected.
struct InspectedFailure {
    failed_at: Instant,
    /// Whether to ask the nodes where their async functions wait.
    with_awaits: bool,
    is_interrupted: bool,
    /// Whether the failure may be the time-out of a client's request that has ended long before.
    may_be_late: bool,
}

impl InspectedFailure {
    fn of(scope: &Scope, problem: &Problem) -> Self {
        let with_awaits = problem.is_timeout()
            || scope
                .and_outer()
                .any(|it| !it.barriers().missed().is_empty());
        let is_interrupted = matches!(problem, Problem::Interrupted);
        let may_be_late =
            problem.is_timeout() && !problem.is_abandoned() && problem.own_error().is_none();
        Self {
            failed_at: problem.at(),
            with_awaits,
            is_interrupted,
            may_be_late,
        }
    }
}

impl Peers {
    /// Takes a snapshot of the peers of this scope and of the groups around it.
    pub(crate) fn of(scope: &Scope) -> Self {
        let of_groups = scope.outer().iter().flat_map(Scope::peers).collect();
        let (since, barriers) = (Some(scope.since()), scope.barriers().waits_of_own_threads());
        let (own, shared) = (scope.peers(), scope.shared_peers());
        Self {
            since,
            own,
            barriers,
            of_groups,
            shared,
            bands: scope.bands(),
            ..Self::default()
        }
    }

    /// Like [`of`](Self::of), but after a failure it also captures the peers' stacks, because the
    /// cause may be on another node.
    pub(crate) fn after(scope: &Scope, problem: Option<&Problem>) -> Self {
        let before = scope
            .view_before_teardown()
            .and_then(|view| view.downcast::<BeforeDrop>().ok());
        let Some(problem) = problem.filter(|problem| !problem.is_skip()) else {
            return Self::of(scope);
        };
        let now = || Self::inspected(scope, InspectedFailure::of(scope, problem));
        // A helper that owns the guard may have returned its error to a caller that panics.
        let is_all_dropped = || {
            scope.peers().iter().all(|peer| peer.process().is_none())
                && scope.incidents().exits().is_empty()
        };
        let is_at_failure = |before: &Arc<BeforeDrop>| {
            problem.is_seen_late()
                || problem.at() <= before.at
                || before.is_inspected && is_all_dropped()
        };
        match before.filter(is_at_failure) {
            Some(before) if before.is_inspected => before.peers.clone(),
            Some(before) => Self {
                own: before.peers.own.clone(),
                ..now()
            },
            None => now(),
        }
    }

    /// Takes the snapshot from before the guards of a returning test, if it has any.
    pub(crate) fn before_teardown(scope: &Scope) -> Option<Self> {
        Some(
            scope
                .view_before_teardown()?
                .downcast_ref::<BeforeDrop>()?
                .peers
                .clone(),
        )
    }

    fn inspected(
        scope: &Scope,
        InspectedFailure {
            failed_at,
            with_awaits,
            is_interrupted,
            may_be_late,
        }: InspectedFailure,
    ) -> Self {
        let readings = Readings::of(scope);
        let deadline = Deadline::after(QUESTIONS);
        let peers = Self::sampled(scope, with_awaits, deadline);
        let left = deadline.left();
        peers.stacks.inspect(
            may_be_late.then(|| scope.since()),
            failed_at,
            is_interrupted,
            &peers.functions(),
        );
        Self {
            panics: NodePanics::ask(scope, peers.all(), Deadline::after(left)),
            readings,
            ..peers
        }
    }

    /// Records the peers before a guard ends one of them. The test may be returning an error, but
    /// may also pass. So the slow inspection needs a sign of trouble.
    fn before_drop(
        Dropping {
            scope,
            is_failing,
            is_first_server,
            earlier,
        }: Dropping<'_>,
    ) -> Option<View> {
        let is_inspected = |view: &View| {
            view.downcast_ref::<BeforeDrop>()
                .is_some_and(|it| it.is_inspected)
        };
        if let Some(earlier) = earlier.filter(is_inspected) {
            return Some(earlier);
        }
        let at = Instant::now();
        scope::settle(scope);
        let peers = Self::of(scope);
        let has_calls = !peers.functions().in_flight.is_empty();
        let has_polled = scope
            .lane()
            .polled_until()
            .is_some_and(|until| at < until + AT_ONCE);
        let pids: Vec<_> = peers.all().filter_map(|peer| peer.process()?.1).collect();
        let is_inspected = is_failing || has_calls || has_polled || peer_inspect::may_hang(&pids);
        let moment = InspectedFailure {
            failed_at: at,
            with_awaits: has_calls,
            is_interrupted: false,
            may_be_late: true,
        };
        let peers = if is_inspected {
            Self::inspected(scope, moment)
        } else {
            peers
        };
        (is_inspected || is_first_server).then(|| {
            Arc::new(BeforeDrop {
                peers,
                at,
                is_inspected,
            }) as View
        })
    }

    /// Monitors the connections to the peers until the returned `Watch` is dropped, so that
    /// [`after`](Self::after) can report the requests that are unanswered.
    pub(crate) fn watch(scope: &Scope) -> Watch {
        scope::look_before_drops(Self::before_drop);
        let scope = scope.clone();
        Watch::start(move || {
            scope
                .and_outer()
                .flat_map(Scope::peers)
                .filter_map(|peer| peer.process()?.1)
                .collect()
        })
    }

    /// Like [`of`](Self::of), but also captures the stacks. If `with_awaits` is true, also finds
    /// where async functions are waiting.
    #[cfg(feature = "harness")]
    pub(crate) fn looked_at(scope: &Scope, with_awaits: bool, deadline: Deadline) -> Self {
        let peers = Self::sampled(scope, with_awaits, deadline);
        peers
            .stacks
            .inspect(None, Instant::now(), false, &peers.functions());
        peers
    }

    fn sampled(scope: &Scope, with_awaits: bool, deadline: Deadline) -> Self {
        let peers = Self::of(scope);
        if !peer_inspect::CAN_INSPECT {
            return peers;
        }
        let ask = |name: &str| {
            peers
                .all()
                .find(|peer| peer.name() == name)?
                .copied_stacks(deadline)
        };
        let stacks = Stacks::of(
            peers
                .all()
                .filter_map(|peer| Some((peer.id(), peer.process()?.1)))
                .collect(),
            ask,
        );
        // Thread stacks do not show where async functions are waiting, so the nodes must be asked.
        // Answering runs user code in the node, so ask only if `with_awaits` is true.
        let waiting = peers
            .all()
            .filter(|peer| with_awaits && !peer.is_at_barrier());
        let awaits = waiting.flat_map(|peer| {
            let places = peer.places(deadline).into_iter();
            places.map(|(function, place)| RunningFunction {
                node: peer.name().to_owned(),
                function,
                place: Place::of_reply(place),
            })
        });
        Self {
            awaits: awaits.collect(),
            stacks,
            ..peers
        }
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
        self.listed()
            .find(|peer| peer.name() == name)
            .map_or_else(|| NodeId::named(name), Snapshot::id)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Snapshot> + Clone {
        self.own.iter().chain(&self.of_groups)
    }

    /// Returns the registered remote functions and the calls in flight, which are needed to
    /// interpret the stacks.
    pub(crate) fn functions(&self) -> Functions {
        let all = self.own.iter().chain(&self.of_groups);
        let in_flight = all.flat_map(|peer| {
            peer.called()
                .map(|call| (peer.name().to_owned(), call.to_owned()))
        });
        Functions {
            remote: registry::paths(),
            in_flight: in_flight.collect(),
        }
    }

    /// The remote functions that the nodes were running, with their current source locations.
    pub(crate) fn running(&self) -> Vec<RunningFunction> {
        if self.stacks.is_empty() && self.awaits.is_empty() {
            return Vec::new();
        }
        let threads = self.stacks.running(&self.functions());
        let of_thread = |(node, function, trace)| RunningFunction {
            node,
            function,
            place: Place::of(&trace),
        };
        threads
            .into_iter()
            .map(of_thread)
            .chain(self.awaits.iter().cloned())
            .collect()
    }

    /// Describes the peers as plain data.
    pub(super) fn described(&self) -> Nodes {
        let running = self.running();
        let all = |peers: &[Snapshot]| peers.iter().map(|peer| described(peer, &running)).collect();
        Nodes {
            own: all(&self.own),
            of_groups: all(&self.of_groups),
            shared: all(&self.shared),
        }
    }
}

/// Returns the barrier whose time-out the problem reports. The error may have passed through a
/// node, and so be only text.
pub(super) fn missed_barrier(scope: &Scope, problem: &Problem) -> Option<MissedBarrier> {
    let text = Some(problem.message()).filter(|text| mentions_timeout(text))?;
    let named =
        |barrier: MissedBarrier| Some((text.find(&format!("`{}`", barrier.name))?, barrier));
    let missed = scope
        .and_outer()
        .flat_map(|scope| scope.barriers().missed());
    missed
        .filter_map(named)
        .min_by_key(|(at, _)| *at)
        .map(|(_, barrier)| barrier)
}

/// Describes a peer. Adds the current source location to each call in flight, and lists the
/// functions that were started by a cast.
fn described(peer: &Snapshot, running: &[RunningFunction]) -> Description {
    let mut running: Vec<_> = running.iter().filter(|it| it.node == peer.name()).collect();
    let mut description = peer.description_with_places(|call| {
        let at = running.iter().position(|it| it.function == call)?;
        Some(&running.remove(at).place.innermost)
    });
    running.retain(|it| !peer.called().any(|call| call == it.function));
    description.calls.extend(
        running
            .iter()
            .map(|it| format!("`{}` {}, by a cast", it.function, it.place.innermost)),
    );
    description
}
