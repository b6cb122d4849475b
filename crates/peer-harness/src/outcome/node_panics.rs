//! Collects the panics in the nodes of a failed test. There are two sources: the panics that the
//! nodes have printed or logged, and the lists that the nodes return on request.
//!
//! The output alone is not enough, because a server's own panic hook may print nothing.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use peer_base::diag::backtrace::user_location;
use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::is_user_file;
use peer_base::util::sort;
use peer_base::util::timeouts::Deadline;
use peer_inspect::Stacks;
use peer_node::diag::panic::{self, LIST_ALL_PANICS, PanicListEntry};
use peer_report::facts::line::Line;
use peer_report::facts::timeline::ActivityKind;
use peer_report::foreign::printed_panic;
use peer_runtime::output::crashes::PrintedCrashReport;
use peer_runtime::scope::Scope;
use peer_runtime::snapshot::PeerSnapshot;
use peer_runtime::util::cargo;

/// How long the nodes of a failed test may take to list their panics.
const PANIC_LIST_TIMEOUT: Duration = Duration::from_millis(500);

/// A panic in a Rust peer.
#[derive(Clone, Debug)]
pub(super) struct NodePanic {
    pub(super) at: Instant,
    pub(super) node: String,
    /// `file:line:column`.
    pub(super) location: String,
    /// The first line of the message.
    pub(super) message: String,
    /// Whether a caller received it as an error.
    is_received: bool,
}

/// The information that the nodes returned when they were asked about their panics.
#[derive(Clone, Default)]
pub(crate) struct NodePanics {
    /// Panics that were not printed in the usual form, because the server installed its own panic
    /// hook.
    unprinted: Vec<NodePanic>,
    /// The node name and source location of each panic that the node's program caught.
    caught: HashSet<(String, String)>,
    /// For each panic inside a library: the node name, the panic's location, and the location of
    /// the call in the user's code.
    callers: Vec<(String, String, Location)>,
    /// Numbers of calls and requests that the nodes have answered, each with a time after which
    /// they did.
    replies: Vec<(Instant, usize)>,
}

impl NodePanics {
    /// Asks the nodes that are still running for their panics.
    pub(super) fn query_nodes<'a>(
        scope: &Scope,
        peers: impl Iterator<Item = &'a PeerSnapshot> + Clone,
        deadline: Deadline,
    ) -> Self {
        let (mut all, printed) = (Self::default(), printed_panics(scope));
        for peer in peers.clone() {
            let (node, asked) = (peer.name(), SystemTime::now());
            let list = peer.query_panic_backtrace(
                LIST_ALL_PANICS,
                Deadline::after(PANIC_LIST_TIMEOUT.min(deadline.remaining())),
            );
            let mut numbers = Vec::new();
            for PanicListEntry {
                number,
                age,
                location,
                message,
            } in list
                .lines()
                .filter_map(|line| PanicListEntry::parse(line, asked))
            {
                numbers.push((location, number));
                if let Some(at) = Instant::now().checked_sub(age)
                    && !printed
                        .iter()
                        .any(|it| it.node == node && it.location == location)
                {
                    all.unprinted.push(NodePanic {
                        at,
                        node: node.into(),
                        location: location.into(),
                        message: message.into(),
                        is_received: scope
                            .self_and_enclosing()
                            .any(|it| it.incidents().has_unprinted_panic(node, location)),
                    });
                }
            }
            let unknown = all
                .uncaught_during_test(scope, false)
                .into_iter()
                .filter(|panic| panic.node == node);
            for location in unknown.map(|panic| panic.location).collect::<HashSet<_>>() {
                if peer.has_caught_panic(&location, deadline) {
                    all.caught.insert((node.into(), location));
                } else if let Some((_, number)) = numbers
                    .iter()
                    .rfind(|(at, _)| *at == location)
                    .filter(|_| is_in_library(&location))
                {
                    let root = cargo::workspace_root().unwrap_or_default();
                    let caller = user_location(
                        &peer.query_panic_backtrace(*number, deadline),
                        &root.to_string_lossy(),
                    );
                    all.callers
                        .extend(caller.map(|caller| (node.into(), location, caller)));
                }
            }
        }
        if !all.uncaught_during_test(scope, false).is_empty()
            || !scope.incidents().lost_errors().is_empty()
        {
            let pids: Vec<_> = peers.clone().filter_map(PeerSnapshot::local_pid).collect();
            all.replies = peer_inspect::replies(
                &pids,
                &peers
                    .clone()
                    .filter_map(PeerSnapshot::probed_port)
                    .collect::<Vec<_>>(),
            );
            let calls = peers
                .flat_map(|peer| peer.activities(scope.started_at()))
                .filter(|it| it.kind == ActivityKind::Call);
            all.replies
                .extend(calls.map(|call| (scope.started_at() + call.at, 1)));
        }
        all
    }

    /// Returns how many calls and requests the nodes are known to have answered after `time`.
    pub(super) fn replies_after(&self, time: Instant) -> usize {
        self.replies
            .iter()
            .filter(|(since, _)| *since >= time)
            .map(|(_, count)| count)
            .sum()
    }

    /// Returns the uncaught panics since the start of the test, oldest first. Panics that a caller
    /// received as an error are included only if `with_received` is true.
    pub(super) fn uncaught_during_test(
        &self,
        scope: &Scope,
        with_received: bool,
    ) -> Vec<NodePanic> {
        let mut all = printed_panics(scope);
        // Avoid duplicates. A node may have listed a panic before the origin read that panic in the
        // node's output. The panic is then in both `self.unprinted` and `all`.
        let is_new = |all: &[NodePanic], it: &NodePanic| {
            let is_same = |known: &NodePanic| {
                known
                    .location
                    .split(':')
                    .take(2)
                    .eq(it.location.split(':').take(2))
            };
            !all.iter().any(|known| {
                known.node == it.node && known.at >= scope.started_at() && is_same(known)
            })
        };
        all.extend(
            self.unprinted
                .iter()
                .filter(|it| is_new(&all, it))
                .cloned()
                .collect::<Vec<_>>(),
        );
        all.retain(|it| {
            with_received || !it.is_received && !scope.incidents().has_stopped_before(it.at)
        });
        all.retain(|it| {
            it.at >= scope.started_at()
                && !self
                    .caught
                    .contains(&(it.node.clone(), it.location.clone()))
        });
        sort::by_key(&mut all, |panic| panic.at);
        all
    }

    /// Finds the line in the user's code that called the library in which `panic` happened.
    pub(super) fn find_user_caller(
        &self,
        panic: &NodePanic,
        output: &[Line],
        stacks: &Stacks,
    ) -> PanicCallSite {
        let NodePanic { node, location, .. } = panic;
        if !is_in_library(location) {
            return PanicCallSite::default();
        }
        let lines = output
            .iter()
            .filter(|line| line.node == *node)
            .map(|line| line.text.as_str());
        let backtrace = printed_panic::lines_behind(lines, location);
        let asked = self
            .callers
            .iter()
            .find(|(of, at, _)| of == node && at == location)
            .map(|(.., caller)| caller.clone());
        let caller =
            asked.or_else(|| user_location(&backtrace, stacks.root(node).unwrap_or_default()));
        let has_backtrace = printed_panic::has_backtrace(&backtrace)
            || backtrace.contains(panic::BACKTRACE_HEADING);
        PanicCallSite {
            lacks_backtrace: caller.is_none() && !has_backtrace,
            location: caller,
        }
    }
}

/// The user code that called the library in which a panic happened.
#[derive(Default)]
pub(super) struct PanicCallSite {
    pub(super) location: Option<Location>,
    /// Whether the caller is unknown and the node has printed no backtrace. A backtrace would
    /// reveal the caller.
    pub(super) lacks_backtrace: bool,
}

fn is_in_library(location: &str) -> bool {
    Location::parse(location)
        .is_some_and(|it| it.file.ends_with(".rs") && !is_user_file(&it.file, ""))
}

/// Returns the panics that the peers of `scope` and of its groups have printed.
fn printed_panics(scope: &Scope) -> Vec<NodePanic> {
    let all = scope
        .self_and_enclosing()
        .flat_map(|scope| scope.incidents().printed_crashes());
    all.filter_map(|printed| {
        let (
            PrintedCrashReport {
                location, message, ..
            },
            at,
        ) = (printed.report()?, printed.at);
        let is_received = printed.is_received.load(Ordering::Acquire);
        Some(NodePanic {
            at,
            node: printed.node.to_string(),
            location: location?,
            message,
            is_received,
        })
    })
    .collect()
}
