//! Collects the evidence about a failure from a scope and the snapshots of its peers.

use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::hang::{HangEvidence, WaitChain};
use peer_base::diag::location::Location;
use peer_base::diag::reason::Reason;
use peer_base::util::sort;
use peer_report::cause::evidence::{
    Call, Evidence, Exit, LostError, MissedBarrier, Panic, Relation, Role, Symptom,
};
use peer_report::cause::node_facts::NodeFacts;
use peer_report::facts::line::Line;
use peer_report::facts::place::RunningFunction;
use peer_report::foreign::client_errors::{self, mentions};
use peer_report::problem::Problem;
use peer_report::rank_failure::RankCause;
use peer_runtime::scope::{Scope, UnlinkedExit};
use peer_runtime::snapshot::PeerSnapshot;
use peer_runtime::verdicts::lost_error::{ErrorReceipt, LostErrorKind};
use peer_runtime::verdicts::unexpected_exit::UnexpectedExit;
use peer_runtime::verdicts::warning::Warning;

use super::node_panics::NodePanic;
use super::peer_snapshots::{POLLING_FAILURE_WINDOW, PeerSnapshots, missed_barrier};

/// A failed attempt.
pub(super) struct EvidenceCollector<'a> {
    pub(super) scope: &'a Scope,
    pub(super) peers: &'a PeerSnapshots,
    pub(super) output: &'a [Line],
    pub(super) problem: &'a Problem,
    pub(super) failed_at: Instant,
}

impl EvidenceCollector<'_> {
    /// Collects the evidence. Omits events that the test has already observed, or that its failure
    /// message already shows.
    pub(super) fn collect(&self) -> Evidence {
        let (text, mut hang) = (self.problem.message(), self.peers.stacks.hang());
        // A client's error message may contain the server's address. Sort the requests so that
        // those whose port appears in the message come first.
        sort::by_key(&mut hang.requests, |request| {
            !mentions(text, &format!(":{}", request.port))
        });
        let barrier = missed_barrier(self.scope, self.problem);
        let symptom = self.classify_symptom(text, barrier.as_ref());
        let (exits, calls) = (self.collect_exits(), self.collect_calls(&hang, text));
        let panics = self.collect_panics(text, &symptom, &exits);
        // The facts follow when the output is complete.
        Evidence {
            symptom,
            exits,
            panics,
            lost_errors: self.collect_lost_errors(text),
            hang,
            calls,
            barrier,
            facts: NodeFacts::default(),
            place: self.peers.test_location.clone(),
        }
    }

    /// Classifies the failure. `text` is the failure message, which may quote errors from any
    /// client library.
    fn classify_symptom(&self, text: &str, barrier: Option<&MissedBarrier>) -> Symptom {
        let error = self.problem.own_error();
        let is_subject = |name: &str| {
            self.problem
                .node()
                .is_some_and(|node| node.split('@').next() == Some(name))
        };
        let is_of_rank = matches!(self.problem.innermost(), Problem::Rank(it) if it.is_panic() || it.cause == RankCause::Down);
        let unlinked = self.scope.unlinked_exits();
        let mut names: Vec<&str> = self
            .peers
            .all_in_report_order()
            .map(PeerSnapshot::name)
            .collect();
        names.extend(unlinked.iter().map(|it| it.exit.node.as_str()));
        names.retain(|name| is_subject(name) || mentions(text, name));
        sort::by_key(&mut names, |name| !is_subject(name));
        // The error of a barrier also names the nodes that have arrived.
        let missing = barrier
            .map(|barrier| barrier.missing.clone())
            .filter(|missing| !missing.is_empty());
        Symptom {
            has_waited: self.problem.is_timeout() || barrier.is_some(),
            is_polling: self
                .scope
                .activity_log()
                .polling_timed_out_at()
                .is_some_and(|until| self.failed_at < until + POLLING_FAILURE_WINDOW),
            is_barrier: barrier.is_some() || error.is_some_and(|error| error.is_barrier),
            is_returned: self
                .peers
                .own_and_group_peers()
                .any(|peer| peer.has_returned_error(self.scope.started_at())),
            is_lost_connection: client_errors::is_lost_connection(text),
            is_explained: barrier.is_none() && error.is_some_and(|error| error.is_of_node)
                || is_of_rank && !self.problem.is_timeout()
                || self
                    .scope
                    .self_and_enclosing()
                    .flat_map(|it| it.incidents().failed_starts())
                    .any(|it| mentions(text, &it)),
            is_invalid_history: false,
            nodes: missing.unwrap_or_else(|| {
                names
                    .into_iter()
                    .map(|name| self.peers.node_id(name))
                    .collect()
            }),
        }
    }

    fn collect_exits(&self) -> Vec<Exit> {
        let linked = self
            .scope
            .self_and_enclosing()
            .flat_map(|scope| scope.incidents().linked_exits());
        let is_own = |exit: &UnexpectedExit| {
            exit.ending.exit.is_trap() || !self.is_in_teardown(&exit.node, exit.at)
        };
        let linked: Vec<_> = linked
            .filter(|exit| exit.may_explain_failure_at(self.failed_at) && is_own(exit))
            .collect();
        // A client whose exits the test ignores often fails first when its server crashes.
        let has_crash = linked
            .iter()
            .any(|exit| exit.is_crash() && !exit.is_ignored());
        let linked = linked.iter().map(|exit| {
            self.describe_exit(
                exit,
                if has_crash && exit.is_ignored() {
                    Relation::Expected
                } else {
                    Relation::Linked
                },
            )
        });
        let relation = |unlinked: &UnlinkedExit| match unlinked.may_explain(self.failed_at) {
            false => Relation::Expected,
            true if self
                .peers
                .own_and_group_peers()
                .any(|peer| peer.name() != unlinked.exit.node) =>
            {
                Relation::Unlinked
            }
            true => Relation::Only,
        };
        let unlinked = self
            .scope
            .unlinked_exits()
            .into_iter()
            .filter(|it| it.exit.at <= self.failed_at);
        let mut all: Vec<_> = linked
            .chain(unlinked.map(|it| self.describe_exit(&it.exit, relation(&it))))
            .collect();
        sort::by_key(&mut all, |exit| std::cmp::Reverse(exit.before));
        all
    }

    /// Whether an event may follow from the guards that the failing test has dropped.
    fn is_in_teardown(&self, node: &str, at: Instant) -> bool {
        self.problem.is_seen_late() && self.scope.incidents().is_in_teardown(node, at)
    }

    fn describe_exit(&self, exit: &UnexpectedExit, relation: Relation) -> Exit {
        let abort = rustix::process::Signal::ABORT.as_raw();
        Exit {
            node: self.peers.node_id(&exit.node),
            what: exit.describe(),
            status: exit.ending.exit.to_string(),
            location: exit.location().cloned(),
            before: self.failed_at.saturating_duration_since(exit.at),
            is_crash: exit.is_crash(),
            may_follow_panic: !matches!(exit.ending.exit, Reason::Killed(signal) if signal != abort),
            relation,
        }
    }

    fn collect_panics(&self, text: &str, symptom: &Symptom, exits: &[Exit]) -> Vec<Panic> {
        // If the failure mentions a poisoned lock, include panics that the test received as errors:
        // such a panic may have poisoned the lock.
        let printed = self
            .peers
            .panics
            .uncaught_during_test(self.scope, client_errors::is_poisoned_lock(text));
        let own = self
            .problem
            .location()
            .map(Location::to_string)
            .unwrap_or_default();
        let panic = |(at, panic): (usize, &NodePanic)| {
            let (node, message) = (self.peers.node_id(&panic.node), panic.message.clone());
            // A line of output gets its timestamp when the origin reads it, which may be only after
            // the node has exited. A panic can thus appear to be later than the failure that it
            // caused. So treat every panic on a node that has exited as earlier than the failure.
            let is_earlier = panic.at <= self.failed_at
                && !self.is_in_teardown(&panic.node, panic.at)
                || exits.iter().any(|exit| exit.node == node);
            if !is_earlier
                || panic.location == own
                || mentions(text, &panic.location)
                || is_abort_notice(panic)
            {
                return None;
            }
            let next = printed[at + 1..]
                .iter()
                .find(|next| next.node == panic.node);
            // A panic closes the node's connections, so the test may fail while the panicking
            // process is still exiting. A panic therefore counts as `Role::Past` only if its
            // process had already crashed before the failure.
            let has_crashed =
                |peer: &&PeerSnapshot| peer.crashed_between(&panic.node, panic.at, self.failed_at);
            let is_past = |peer: &PeerSnapshot| {
                peer.inspectable_process().is_some()
                    || !symptom.nodes.contains(&node) && !exits.iter().any(|exit| exit.node == node)
            };
            let role = match () {
                () if next.is_some_and(is_cleanup_notice) => Role::InCleanup,
                () if self
                    .peers
                    .all_in_report_order()
                    .find(has_crashed)
                    .is_some_and(is_past) =>
                {
                    Role::Past
                }
                () if client_errors::is_consequence(&message) => Role::Consequence,
                () => Role::Original,
            };
            let (raised_at, before) = (
                Location::parse(&panic.location)?,
                self.failed_at.saturating_duration_since(panic.at),
            );
            let caller = self
                .peers
                .panics
                .find_user_caller(panic, self.output, &self.peers.stacks);
            let (location, raised_at) = match caller.location {
                Some(caller) => (caller, Some(raised_at)),
                None => (raised_at, None),
            };
            let lacks_backtrace = caller.lacks_backtrace;
            let replies = self.peers.panics.replies_after(panic.at);
            Some(Panic {
                node,
                location,
                raised_at,
                lacks_backtrace,
                message,
                before,
                status: None,
                role,
                replies,
            })
        };
        printed.iter().enumerate().filter_map(panic).collect()
    }

    fn collect_lost_errors(&self, message: &str) -> Vec<LostError> {
        let policy = self.scope.incidents().policy();
        let own = self.scope.incidents().lost_errors();
        let mut all = Vec::new();
        for lost in self
            .scope
            .self_and_enclosing()
            .flat_map(|scope| scope.incidents().lost_errors())
        {
            let is_in_teardown = lost
                .node
                .as_ref()
                .is_some_and(|node| self.is_in_teardown(node, lost.at));
            let is_during_test =
                (self.scope.started_at()..=self.failed_at).contains(&lost.at) && !is_in_teardown;
            let is_in_message = lost.kind == LostErrorKind::ListedPanic
                && lost
                    .node
                    .as_ref()
                    .is_some_and(|node| mentions(message, node));
            if !is_during_test || is_in_message || lost.receipt() == ErrorReceipt::Received {
                continue;
            }

            let is_panic = matches!(lost.kind, LostErrorKind::Panic | LostErrorKind::ListedPanic);
            let warning = if is_panic {
                Warning::Panic
            } else {
                Warning::Lost
            };
            all.push(LostError {
                node: lost.node.as_ref().map(|node| self.peers.node_id(node)),
                text: lost.text.clone(),
                before: self.failed_at - lost.at,
                is_certain: lost.receipt() == ErrorReceipt::Lost,
                is_panic,
                is_shared: !own.iter().any(|own| Arc::ptr_eq(own, &lost)),
                replies: self.peers.panics.replies_after(lost.at),
                is_expected: policy.allows(warning) || lost.kind == LostErrorKind::NodeDown,
            });
        }
        sort::by_key(&mut all, |lost| std::cmp::Reverse(lost.before));
        all
    }

    fn collect_calls(&self, hang: &HangEvidence, text: &str) -> Vec<Call> {
        let in_flight = self.peers.remote_functions().in_flight;
        let call = |RunningFunction {
                        node,
                        function,
                        place,
                    }| {
            let is_it = |(called, chain): &&(String, WaitChain)| {
                *called == function
                    && chain
                        .parties
                        .first()
                        .is_some_and(|party| *party.node.name == node)
            };
            Call {
                chain: hang
                    .calls
                    .iter()
                    .find(is_it)
                    .map(|(_, chain)| chain.clone())
                    .unwrap_or_default(),
                is_awaited: in_flight.contains(&(node.clone(), function.clone())),
                is_named: mentions(text, &function),
                node: self.peers.node_id(&node),
                function,
                place,
            }
        };
        self.peers
            .running_functions()
            .into_iter()
            .map(call)
            .collect()
    }
}

/// Whether this panic is only the standard library's notice that another panic cannot unwind.
fn is_abort_notice(panic: &NodePanic) -> bool {
    peer_node::diag::panic::ABORT_MESSAGES.contains(&&*panic.message)
        || panic.location.contains("core/src/panicking.rs")
}

/// Whether this panic is only the standard library's notice that the preceding panic happened
/// during unwinding.
fn is_cleanup_notice(panic: &NodePanic) -> bool {
    panic.message == peer_node::diag::panic::CLEANUP_ABORT_MESSAGE
}
