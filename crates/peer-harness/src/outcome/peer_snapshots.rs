//! The peers of an attempt, as a report shows them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::{Deadline, NODE_QUERY_TIMEOUT};
use peer_inspect::{RemoteFunctionPaths, Stacks, Watch};
use peer_node::protocol::registry;
use peer_report::cause::evidence::MissedBarrier;
use peer_report::facts::description::Description;
use peer_report::facts::place::{Place, RunningFunction};
use peer_report::facts::timeline::BandSpan;
use peer_report::foreign::client_errors::mentions_timeout;
use peer_report::problem::Problem;
use peer_report::report::Nodes;
use peer_runtime::scope::{self, GuardDropContext, PreDropView, Scope};
use peer_runtime::snapshot::PeerSnapshot;

use super::kernel_readings::KernelReadings;
use super::node_panics::NodePanics;

/// If a test fails within this time after `eventually` returned an error, the failure is attributed
/// to that error.
pub(super) const POLLING_FAILURE_WINDOW: Duration = Duration::from_millis(250);

/// The peers as they were when the attempt ended.
#[derive(Clone, Default)]
pub(crate) struct PeerSnapshots {
    /// When the attempt began.
    pub(crate) attempt_started_at: Option<Instant>,
    pub(crate) own: Vec<PeerSnapshot>,
    /// The barriers at which the test itself waited, and for how long.
    pub(crate) barrier_waits: Vec<String>,
    /// The peers of the groups around the test.
    pub(crate) of_groups: Vec<PeerSnapshot>,
    /// Peers that other tests have started, and that this test may depend on. Their stacks are not
    /// captured.
    pub(crate) shared: Vec<PeerSnapshot>,
    /// The long-lasting faults that were injected before the attempt ended.
    pub(crate) fault_bands: Vec<BandSpan>,
    /// The stacks of the peers that were still running, if the test failed.
    pub(crate) stacks: Stacks,
    pub(crate) panics: NodePanics,
    /// The limits and the processes of the peers, if the test failed.
    pub(crate) readings: KernelReadings,
    /// The source location at which the test itself was waiting when it timed out.
    pub(crate) test_location: Option<Place>,
    /// The async functions that were waiting in the nodes when the snapshot was taken.
    pub(crate) suspended_functions: Vec<RunningFunction>,
}

/// The peers as they were before a guard ended one of them.
struct SnapshotsBeforeDrop {
    peers: PeerSnapshots,
    taken_at: Instant,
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
    fn from_problem(scope: &Scope, problem: &Problem) -> Self {
        let with_awaits = problem.is_timeout()
            || scope
                .self_and_enclosing()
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

impl PeerSnapshots {
    /// Takes a snapshot of the peers of this scope and of the groups around it.
    pub(crate) fn capture(scope: &Scope) -> Self {
        let of_groups = scope
            .enclosing_scopes()
            .iter()
            .flat_map(Scope::peer_snapshots)
            .collect();
        let (since, barriers) = (
            Some(scope.started_at()),
            scope.barriers().describe_own_waits(),
        );
        let (own, shared) = (scope.peer_snapshots(), scope.shared_peer_snapshots());
        Self {
            attempt_started_at: since,
            own,
            barrier_waits: barriers,
            of_groups,
            shared,
            fault_bands: scope.fault_bands(),
            ..Self::default()
        }
    }

    /// Like [`of`](Self::of), but after a failure it also captures the peers' stacks, because the
    /// cause may be on another node.
    pub(crate) fn capture_for_result(scope: &Scope, problem: Option<&Problem>) -> Self {
        let before = scope
            .take_snapshot_before_teardown()
            .and_then(|view| view.downcast::<SnapshotsBeforeDrop>().ok());
        let Some(problem) = problem.filter(|problem| !problem.is_skip()) else {
            return Self::capture(scope);
        };
        let now =
            || Self::capture_for_failure(scope, InspectedFailure::from_problem(scope, problem));
        // A helper that owns the guard may have returned its error to a caller that panics.
        let is_all_dropped = || {
            scope
                .peer_snapshots()
                .iter()
                .all(|peer| peer.inspectable_process().is_none())
                && scope.incidents().linked_exits().is_empty()
        };
        let is_at_failure = |before: &Arc<SnapshotsBeforeDrop>| {
            problem.is_seen_late()
                || problem.at() <= before.taken_at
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
    pub(crate) fn take_from_before_teardown(scope: &Scope) -> Option<Self> {
        Some(
            scope
                .take_snapshot_before_teardown()?
                .downcast_ref::<SnapshotsBeforeDrop>()?
                .peers
                .clone(),
        )
    }

    fn capture_for_failure(
        scope: &Scope,
        InspectedFailure {
            failed_at,
            with_awaits,
            is_interrupted,
            may_be_late,
        }: InspectedFailure,
    ) -> Self {
        let readings = KernelReadings::read(scope);
        let deadline = Deadline::after(NODE_QUERY_TIMEOUT);
        let peers = Self::capture_with_stacks(scope, with_awaits, deadline);
        let left = deadline.remaining();
        peers.stacks.inspect(
            may_be_late.then(|| scope.started_at()),
            failed_at,
            is_interrupted,
            &peers.remote_functions(),
        );
        Self {
            panics: NodePanics::query_nodes(
                scope,
                peers.own_and_group_peers(),
                Deadline::after(left),
            ),
            readings,
            ..peers
        }
    }

    /// Records the peers before a guard ends one of them. The test may be returning an error, but
    /// may also pass. So the slow inspection needs a sign of trouble.
    fn capture_before_drop(
        GuardDropContext {
            scope,
            is_failing,
            is_first_server,
            earlier_snapshot: earlier,
        }: GuardDropContext<'_>,
    ) -> Option<PreDropView> {
        let is_inspected = |view: &PreDropView| {
            view.downcast_ref::<SnapshotsBeforeDrop>()
                .is_some_and(|it| it.is_inspected)
        };
        if let Some(earlier) = earlier.filter(is_inspected) {
            return Some(earlier);
        }
        let at = Instant::now();
        scope::sync_with_peers(scope);
        let peers = Self::capture(scope);
        let has_calls = !peers.remote_functions().in_flight.is_empty();
        let has_polled = scope
            .activity_log()
            .polling_timed_out_at()
            .is_some_and(|until| at < until + POLLING_FAILURE_WINDOW);
        let pids: Vec<_> = peers
            .own_and_group_peers()
            .filter_map(|peer| peer.inspectable_process()?.1)
            .collect();
        let is_inspected = is_failing || has_calls || has_polled || peer_inspect::may_hang(&pids);
        let moment = InspectedFailure {
            failed_at: at,
            with_awaits: has_calls,
            is_interrupted: false,
            may_be_late: true,
        };
        let peers = if is_inspected {
            Self::capture_for_failure(scope, moment)
        } else {
            peers
        };
        (is_inspected || is_first_server).then(|| {
            Arc::new(SnapshotsBeforeDrop {
                peers,
                taken_at: at,
                is_inspected,
            }) as PreDropView
        })
    }

    /// Monitors the connections to the peers until the returned `Watch` is dropped, so that
    /// [`after`](Self::after) can report the requests that are unanswered.
    pub(crate) fn watch_connections(scope: &Scope) -> Watch {
        scope::set_before_drop_hook(Self::capture_before_drop);
        let scope = scope.clone();
        Watch::start(move || {
            scope
                .self_and_enclosing()
                .flat_map(Scope::peer_snapshots)
                .filter_map(|peer| peer.inspectable_process()?.1)
                .collect()
        })
    }

    /// Like [`of`](Self::of), but also captures the stacks. If `with_awaits` is true, also finds
    /// where async functions are waiting.
    #[cfg(feature = "harness")]
    pub(crate) fn capture_and_inspect(
        scope: &Scope,
        with_awaits: bool,
        deadline: Deadline,
    ) -> Self {
        let peers = Self::capture_with_stacks(scope, with_awaits, deadline);
        peers
            .stacks
            .inspect(None, Instant::now(), false, &peers.remote_functions());
        peers
    }

    fn capture_with_stacks(scope: &Scope, with_awaits: bool, deadline: Deadline) -> Self {
        let peers = Self::capture(scope);
        if !peer_inspect::CAN_INSPECT {
            return peers;
        }
        let ask = |name: &str| {
            peers
                .own_and_group_peers()
                .find(|peer| peer.name() == name)?
                .query_stacks(deadline)
        };
        let stacks = Stacks::of(
            peers
                .own_and_group_peers()
                .filter_map(|peer| Some((peer.id(), peer.inspectable_process()?.1)))
                .collect(),
            ask,
        );
        // Thread stacks do not show where async functions are waiting, so the nodes must be asked.
        // Answering runs user code in the node, so ask only if `with_awaits` is true.
        let waiting = peers
            .own_and_group_peers()
            .filter(|peer| with_awaits && !peer.is_at_barrier());
        let awaits = waiting.flat_map(|peer| {
            let places = peer.query_await_locations(deadline).into_iter();
            places.map(|(function, place)| RunningFunction {
                node: peer.name().to_owned(),
                function,
                place: Place::of_reply(place),
            })
        });
        Self {
            suspended_functions: awaits.collect(),
            stacks,
            ..peers
        }
    }

    pub(crate) fn has_any(&self) -> bool {
        self.own_and_group_peers()
            .chain(&self.shared)
            .next()
            .is_some()
    }

    /// All peers, in the order in which a report lists them.
    pub(crate) fn all_in_report_order(&self) -> impl Iterator<Item = &PeerSnapshot> {
        self.own_and_group_peers().chain(&self.shared)
    }

    /// Returns the id of the node with this name. The node does not have to be one of these peers.
    pub(super) fn node_id(&self, name: &str) -> NodeId {
        self.all_in_report_order()
            .find(|peer| peer.name() == name)
            .map_or_else(|| NodeId::named(name), PeerSnapshot::id)
    }

    pub(super) fn own_and_group_peers(&self) -> impl Iterator<Item = &PeerSnapshot> + Clone {
        self.own.iter().chain(&self.of_groups)
    }

    /// Returns the registered remote functions and the calls in flight, which are needed to
    /// interpret the stacks.
    pub(crate) fn remote_functions(&self) -> RemoteFunctionPaths {
        let all = self.own.iter().chain(&self.of_groups);
        let in_flight = all.flat_map(|peer| {
            peer.functions_in_flight()
                .map(|call| (peer.name().to_owned(), call.to_owned()))
        });
        RemoteFunctionPaths {
            remote: registry::user_function_paths(),
            in_flight: in_flight.collect(),
        }
    }

    /// The remote functions that the nodes were running, with their current source locations.
    pub(crate) fn running_functions(&self) -> Vec<RunningFunction> {
        if self.stacks.is_empty() && self.suspended_functions.is_empty() {
            return Vec::new();
        }
        let threads = self.stacks.running(&self.remote_functions());
        let of_thread = |(node, function, trace)| RunningFunction {
            node,
            function,
            place: Place::of(&trace),
        };
        threads
            .into_iter()
            .map(of_thread)
            .chain(self.suspended_functions.iter().cloned())
            .collect()
    }

    /// Describes the peers as plain data.
    pub(super) fn describe(&self) -> Nodes {
        let running = self.running_functions();
        let all = |peers: &[PeerSnapshot]| {
            peers
                .iter()
                .map(|peer| describe_peer(peer, &running))
                .collect()
        };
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
        .self_and_enclosing()
        .flat_map(|scope| scope.barriers().missed());
    missed
        .filter_map(named)
        .min_by_key(|(at, _)| *at)
        .map(|(_, barrier)| barrier)
}

/// Describes a peer. Adds the current source location to each call in flight, and lists the
/// functions that were started by a cast.
fn describe_peer(peer: &PeerSnapshot, running: &[RunningFunction]) -> Description {
    let mut running: Vec<_> = running.iter().filter(|it| it.node == peer.name()).collect();
    let mut description = peer.description_with_locations(|call| {
        let at = running.iter().position(|it| it.function == call)?;
        Some(&running.remove(at).place.innermost)
    });
    running.retain(|it| !peer.functions_in_flight().any(|call| call == it.function));
    description.calls.extend(
        running
            .iter()
            .map(|it| format!("`{}` {}, by a cast", it.function, it.place.innermost)),
    );
    description
}
