//! Collects the evidence about a failure from a scope and the snapshots of its peers.

use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::hang::{Chain, Hang};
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
use peer_runtime::snapshot::Snapshot;
use peer_runtime::verdicts::lost_error::{LostKind, Receipt};
use peer_runtime::verdicts::unexpected_exit::UnexpectedExit;
use peer_runtime::verdicts::warning::Warning;

use super::node_panics::NodePanic;
use super::peers::{AT_ONCE, Peers, missed_barrier};

/// A failed attempt.
pub(super) struct Failure<'a> {
    pub(super) scope: &'a Scope,
    pub(super) peers: &'a Peers,
    pub(super) output: &'a [Line],
    pub(super) problem: &'a Problem,
    pub(super) at: Instant,
}

impl Failure<'_> {
    /// Collects the evidence. Omits events that the test has already observed, or that its failure
    /// message already shows.
    pub(super) fn evidence(&self) -> Evidence {
        let (text, mut hang) = (self.problem.message(), self.peers.stacks.hang());
        // A client's error message may contain the server's address. Sort the requests so that
        // those whose port appears in the message come first.
        sort::by_key(&mut hang.requests, |request| {
            !mentions(text, &format!(":{}", request.port))
        });
        let barrier = missed_barrier(self.scope, self.problem);
        let symptom = self.symptom(text, barrier.as_ref());
        let (exits, calls) = (self.exits(), self.calls(&hang, text));
        let panics = self.panics(text, &symptom, &exits);
        // The facts follow when the output is complete.
        Evidence {
            symptom,
            exits,
            panics,
            lost_errors: self.lost_errors(text),
            hang,
            calls,
            barrier,
            facts: NodeFacts::default(),
            place: self.peers.place.clone(),
        }
    }

    /// Classifies the failure. `text` is the failure message, which may quote errors from any
    /// client library.
    fn symptom(&self, text: &str, barrier: Option<&MissedBarrier>) -> Symptom {
        let error = self.problem.own_error();
        let is_subject = |name: &str| {
            self.problem
                .node()
                .is_some_and(|node| node.split('@').next() == Some(name))
        };
        let is_of_rank = matches!(self.problem.innermost(), Problem::Rank(it) if it.is_panic() || it.cause == RankCause::Down);
        let unlinked = self.scope.unlinked_exits();
        let mut names: Vec<&str> = self.peers.listed().map(Snapshot::name).collect();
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
                .lane()
                .polled_until()
                .is_some_and(|until| self.at < until + AT_ONCE),
            is_barrier: barrier.is_some() || error.is_some_and(|error| error.is_barrier),
            is_returned: self
                .peers
                .all()
                .any(|peer| peer.has_returned_error(self.scope.since())),
            is_lost_connection: client_errors::is_lost_connection(text),
            is_explained: barrier.is_none() && error.is_some_and(|error| error.is_of_node)
                || is_of_rank && !self.problem.is_timeout()
                || self
                    .scope
                    .and_outer()
                    .flat_map(|it| it.incidents().failed_starts())
                    .any(|it| mentions(text, &it)),
            is_invalid_history: false,
            nodes: missing
                .unwrap_or_else(|| names.into_iter().map(|name| self.peers.id(name)).collect()),
        }
    }

    fn exits(&self) -> Vec<Exit> {
        let linked = self
            .scope
            .and_outer()
            .flat_map(|scope| scope.incidents().exits());
        let is_own = |exit: &UnexpectedExit| {
            exit.ending.exit.is_trap() || !self.is_in_teardown(&exit.node, exit.at)
        };
        let linked: Vec<_> = linked
            .filter(|exit| exit.may_explain(self.at) && is_own(exit))
            .collect();
        // A client whose exits the test ignores often fails first when its server crashes.
        let has_crash = linked
            .iter()
            .any(|exit| exit.is_crash() && !exit.is_ignored());
        let linked = linked.iter().map(|exit| {
            self.exit(
                exit,
                if has_crash && exit.is_ignored() {
                    Relation::Expected
                } else {
                    Relation::Linked
                },
            )
        });
        let relation = |unlinked: &UnlinkedExit| match unlinked.may_explain(self.at) {
            false => Relation::Expected,
            true if self
                .peers
                .all()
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
            .filter(|it| it.exit.at <= self.at);
        let mut all: Vec<_> = linked
            .chain(unlinked.map(|it| self.exit(&it.exit, relation(&it))))
            .collect();
        sort::by_key(&mut all, |exit| std::cmp::Reverse(exit.before));
        all
    }

    /// Whether an event may follow from the guards that the failing test has dropped.
    fn is_in_teardown(&self, node: &str, at: Instant) -> bool {
        self.problem.is_seen_late() && self.scope.incidents().is_in_teardown(node, at)
    }

    fn exit(&self, exit: &UnexpectedExit, relation: Relation) -> Exit {
        let abort = rustix::process::Signal::ABORT.as_raw();
        Exit {
            node: self.peers.id(&exit.node),
            what: exit.what_happened(),
            status: exit.ending.exit.to_string(),
            location: exit.location().cloned(),
            before: self.at.saturating_duration_since(exit.at),
            is_crash: exit.is_crash(),
            may_follow_panic: !matches!(exit.ending.exit, Reason::Killed(signal) if signal != abort),
            relation,
        }
    }

    fn panics(&self, text: &str, symptom: &Symptom, exits: &[Exit]) -> Vec<Panic> {
        // If the failure mentions a poisoned lock, include panics that the test received as errors:
        // such a panic may have poisoned the lock.
        let printed = self
            .peers
            .panics
            .of_test(self.scope, client_errors::is_poisoned_lock(text));
        let own = self
            .problem
            .location()
            .map(Location::to_string)
            .unwrap_or_default();
        let panic = |(at, panic): (usize, &NodePanic)| {
            let (node, message) = (self.peers.id(&panic.node), panic.message.clone());
            // A line of output gets its timestamp when the origin reads it, which may be only after
            // the node has exited. A panic can thus appear to be later than the failure that it
            // caused. So treat every panic on a node that has exited as earlier than the failure.
            let is_earlier = panic.at <= self.at && !self.is_in_teardown(&panic.node, panic.at)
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
                |peer: &&Snapshot| peer.crashed_between(&panic.node, panic.at, self.at);
            let is_past = |peer: &Snapshot| {
                peer.process().is_some()
                    || !symptom.nodes.contains(&node) && !exits.iter().any(|exit| exit.node == node)
            };
            let role = match () {
                () if next.is_some_and(is_cleanup_notice) => Role::InCleanup,
                () if self.peers.listed().find(has_crashed).is_some_and(is_past) => Role::Past,
                () if client_errors::is_consequence(&message) => Role::Consequence,
                () => Role::Original,
            };
            let (raised_at, before) = (
                Location::parse(&panic.location)?,
                self.at.saturating_duration_since(panic.at),
            );
            let caller = self
                .peers
                .panics
                .caller(panic, self.output, &self.peers.stacks);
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

    fn lost_errors(&self, message: &str) -> Vec<LostError> {
        let policy = self.scope.incidents().policy();
        let own = self.scope.incidents().lost_errors();
        let mut all = Vec::new();
        for lost in self
            .scope
            .and_outer()
            .flat_map(|scope| scope.incidents().lost_errors())
        {
            let is_in_teardown = lost
                .node
                .as_ref()
                .is_some_and(|node| self.is_in_teardown(node, lost.at));
            let is_during_test =
                (self.scope.since()..=self.at).contains(&lost.at) && !is_in_teardown;
            let is_in_message = lost.kind == LostKind::ListedPanic
                && lost
                    .node
                    .as_ref()
                    .is_some_and(|node| mentions(message, node));
            if !is_during_test || is_in_message || lost.receipt() == Receipt::Received {
                continue;
            }

            let is_panic = matches!(lost.kind, LostKind::Panic | LostKind::ListedPanic);
            let warning = if is_panic {
                Warning::Panic
            } else {
                Warning::Lost
            };
            all.push(LostError {
                node: lost.node.as_ref().map(|node| self.peers.id(node)),
                text: lost.text.clone(),
                before: self.at - lost.at,
                is_certain: lost.receipt() == Receipt::Lost,
                is_panic,
                is_shared: !own.iter().any(|own| Arc::ptr_eq(own, &lost)),
                replies: self.peers.panics.replies_after(lost.at),
                is_expected: policy.allows(warning) || lost.kind == LostKind::NodeDown,
            });
        }
        sort::by_key(&mut all, |lost| std::cmp::Reverse(lost.before));
        all
    }

    fn calls(&self, hang: &Hang, text: &str) -> Vec<Call> {
        let in_flight = self.peers.functions().in_flight;
        let call = |RunningFunction {
                        node,
                        function,
                        place,
                    }| {
            let is_it = |(called, chain): &&(String, Chain)| {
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
                node: self.peers.id(&node),
                function,
                place,
            }
        };
        self.peers.running().into_iter().map(call).collect()
    }
}

/// Whether this panic is only the standard library's notice that another panic cannot unwind.
fn is_abort_notice(panic: &NodePanic) -> bool {
    peer_node::diag::panic::ABORTING.contains(&&*panic.message)
        || panic.location.contains("core/src/panicking.rs")
}

/// Whether this panic is only the standard library's notice that the preceding panic happened
/// during unwinding.
fn is_cleanup_notice(panic: &NodePanic) -> bool {
    panic.message == peer_node::diag::panic::IN_CLEANUP
}
