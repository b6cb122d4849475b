//! The origin's side of an `everywhere` test: calls the body on each node, and finds the first
//! failure.

use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::text::secrets;
use peer_base::util::io_thread::{self, PendingFutures};
use peer_base::util::sort;
use peer_base::util::timeouts::{Deadline, EXIT_REPORT_TIMEOUT, UNLIMITED};
use peer_node::api::codec;
use peer_node::api::mailbox::Mailbox;
use peer_node::diag::error::Error;
use peer_node::diag::panic::RemotePanic;
use peer_report::problem::Problem;
use peer_report::rank_failure::{RankCause, RankFailure};
use peer_runtime::calls::node_queries::attach_lazy_backtrace;
use peer_runtime::control::peer::Peer;
use peer_runtime::link::pending_calls::CallName;
use peer_runtime::scope::{self, Scope};
use peer_runtime::state::exit_detection::{check_for_exit, is_dying};
use peer_runtime::state::incarnation::Incarnation;

use super::node::{self, RankAssignment, RankError, RankMessage};
use crate::declare::Test;

/// After one rank has failed, how long the test waits for other ranks that are also failing. One of
/// those ranks may have caused the first reported failure.
const FIRST_CAUSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How much longer the test then waits for a node that seems to crash, but may live on.
const SUSPECTED_CRASH_TIMEOUT: Duration = Duration::from_secs(8);

/// The name of the mailbox for the ranks' notes, chosen so that no test uses it by accident.
const RANK_MAILBOX: &str = "peer: notes of ranks";

/// The encoded result of a rank, or why its call failed.
type RankResult = Result<Vec<u8>, Error>;

/// The running and the failed ranks of a test.
struct RankTracker {
    nodes: Vec<Peer>,
    calls: PendingFutures<(usize, RankResult)>,
    running: Vec<usize>,
    /// Each failure, with its panic, whose backtrace is still in the node.
    failed: Vec<(RankFailure, Option<RemotePanic>)>,
    messages: Mailbox<RankMessage>,
    scope: Scope,
}

/// Runs the body of `test` on all `nodes` until all have passed or one has failed.
pub(crate) async fn run(test: &'static Test, nodes: &[Peer]) -> Result<(), Problem> {
    let scope = scope::scope();
    let _barriers = RankBarrierGuard::new(&scope, nodes);
    let mut ranks = RankTracker::start(test, nodes, scope);
    while ranks.failed.is_empty() && ranks.wait_for_next_result(Deadline::after(UNLIMITED)).await {}
    ranks.wait_for_earlier_failures().await;
    ranks.drain_messages().await;
    // Drop the pending calls. Otherwise the report would list each unfinished rank twice: as a
    // running rank, and as a call in flight.
    ranks.calls.clear();
    match ranks.take_first_failure() {
        None => Ok(()),
        Some(RankFailure {
            cause: RankCause::Skipped,
            message,
            ..
        }) => Err(Problem::Skipped(message)),
        Some(failed) => Err(Problem::Rank(Box::new(failed))),
    }
}

impl RankTracker {
    fn start(test: &'static Test, nodes: &[Peer], scope: Scope) -> Self {
        let notes = peer_node::node::route::mailbox::<RankMessage>(RANK_MAILBOX);
        let names: Vec<String> = nodes.iter().map(Peer::node).collect();
        // A node's `home` is the number that identifies its process in mailbox addresses. The node
        // sent this number in its hello message.
        let homes: Vec<u128> = nodes
            .iter()
            .map(|node| node.handle.current().link.home_id().unwrap_or_default())
            .collect();
        let mut calls: PendingFutures<_> = Vec::new();
        for (rank, node) in nodes.iter().enumerate() {
            let job = RankAssignment {
                module: test.module.to_owned(),
                name: test.name.to_owned(),
                rank,
                names: names.clone(),
                homes: homes.clone(),
                notes: notes.address(),
            };
            let shown = CallName {
                function: test.qualified_path().into(),
                rank: Some(rank),
            };
            let call = node
                .call_as(shown, node::run_rank, (codec::to_postcard_vec(&job),))
                .timeout(UNLIMITED);
            calls.push(Box::pin(async move { (rank, call.await) }));
        }
        let running = (0..nodes.len()).collect();
        Self {
            nodes: nodes.to_vec(),
            calls,
            running,
            failed: Vec::new(),
            messages: notes,
            scope,
        }
    }

    /// Waits until one more rank has ended. Returns false if none is running or the deadline
    /// passes.
    async fn wait_for_next_result(&mut self, deadline: Deadline) -> bool {
        loop {
            tokio::select! {
                biased;
                // Poll notes first, because a rank sends its notes before its result.
                Ok(said) = self.messages.recv_within(UNLIMITED) => self.handle_message(said),
                ended = io_thread::within(deadline, io_thread::next_completed(&mut self.calls)) => {
                    let Some(Some((rank, outcome))) = ended else { return false };
                    self.record_result(rank, outcome);
                    return true;
                }
            }
        }
    }

    fn handle_message(&self, note: RankMessage) {
        match note {
            RankMessage::Comment { rank, text } => {
                self.scope.add_comment(format!("rank {rank}: {text}"))
            }
            RankMessage::Secret(secret) => secrets::add([secret]),
        }
    }

    fn record_result(&mut self, rank: usize, result: RankResult) {
        self.running.retain(|other| *other != rank);
        let node = &self.nodes[rank];
        let of = |cause, message| RankFailure {
            rank,
            node: node.node(),
            cause,
            message,
            ..RankFailure::default()
        };
        self.failed
            .push(match result.map(|result| node::decode_result(&result)) {
                Ok(Ok(())) => {
                    return self
                        .scope
                        .barriers()
                        .on_rank_finished(&node.handle.id().name, &node.node());
                }
                Ok(Err(RankError::Panicked { mut panic, at })) => {
                    node.handle
                        .current()
                        .record_panic_received(panic.location());
                    attach_lazy_backtrace(&node.handle.current(), &mut panic);
                    let failure = of(RankCause::Panicked, panic.message().to_owned());
                    (
                        RankFailure {
                            at: Some(at),
                            location: Location::parse(panic.location()),
                            ..failure
                        },
                        Some(panic),
                    )
                }
                Ok(Err(RankError::Failed {
                    text,
                    place: location,
                    infrastructure: is_infrastructure,
                    at,
                })) => (
                    RankFailure {
                        at: Some(at),
                        location,
                        is_infrastructure,
                        ..of(RankCause::Failed, text)
                    },
                    None,
                ),
                Ok(Err(RankError::Skipped { why, at })) => (
                    RankFailure {
                        at: Some(at),
                        ..of(RankCause::Skipped, why)
                    },
                    None,
                ),
                Err(error) => match error.down_reason() {
                    // Omit the node's output, which the report shows elsewhere.
                    Some(reason) => (of(RankCause::Down, reason.to_string()), None),
                    None => (of(RankCause::Lost, error.to_string()), None),
                },
            });
    }

    /// After the first failure, waits for ranks that may have failed earlier but report later. Asks
    /// each running rank whether it is failing, and waits only for those that say yes or do not
    /// answer.
    async fn wait_for_earlier_failures(&mut self) {
        if self.failed.is_empty() {
            return;
        }
        let deadline = Deadline::after(FIRST_CAUSE_TIMEOUT);
        let mut questions: PendingFutures<_> = Vec::new();
        for &rank in &self.running {
            let question =
                self.nodes[rank].call_as(CallName::new("end of a rank"), node::is_failing, ());
            questions.push(Box::pin(async move {
                (rank, question.timeout(FIRST_CAUSE_TIMEOUT).await)
            }));
        }
        let mut suspects = Vec::new();
        while let Some(Some(answer)) =
            io_thread::within(deadline, io_thread::next_completed(&mut questions)).await
        {
            match answer {
                (_, Ok(false)) => {}
                (rank, _) => suspects.push(rank),
            }
        }
        while suspects.iter().any(|rank| self.running.contains(rank))
            && self.wait_for_next_result(deadline).await
        {}
        self.wait_for_nodes(check_for_exit, SUSPECTED_CRASH_TIMEOUT)
            .await;
        // The exit of a crashed node is reported only after its stack has been symbolized.
        self.wait_for_nodes(is_dying, EXIT_REPORT_TIMEOUT).await;
    }

    /// Waits for the running ranks whose nodes are selected.
    async fn wait_for_nodes(&mut self, is_selected: fn(&Incarnation) -> bool, limit: Duration) {
        let deadline = Deadline::after(limit);
        while self
            .running
            .iter()
            .any(|rank| is_selected(&self.nodes[*rank].handle.current()))
            && self.wait_for_next_result(deadline).await
        {}
    }

    async fn drain_messages(&mut self) {
        while let Ok(said) = self.messages.recv_within(std::time::Duration::ZERO).await {
            self.handle_message(said);
        }
    }

    /// Returns the first failure. A skip counts only if nothing failed.
    fn take_first_failure(&mut self) -> Option<RankFailure> {
        sort::by_key(&mut self.failed, |(failure, _)| failure.order());
        let mut failed = self.failed.drain(..);
        let (mut first, panic) = failed.next()?;
        self.scope.panics().set_rank_panic(panic);
        first.then = failed
            .map(|(other, _)| format!("{}, {}", other.subject(), other.reason()))
            .collect();
        first.running = self.running.clone();
        Some(first)
    }
}

/// While this guard exists, only the ranks take part in the test's barriers.
struct RankBarrierGuard(Scope);

impl RankBarrierGuard {
    fn new(scope: &Scope, nodes: &[Peer]) -> Self {
        scope.barriers().restrict_to_ranks(Some(
            nodes
                .iter()
                .map(|node| node.handle.id().name.to_string())
                .collect(),
        ));
        Self(scope.clone())
    }
}

impl Drop for RankBarrierGuard {
    fn drop(&mut self) {
        self.0.barriers().restrict_to_ranks(None);
    }
}
