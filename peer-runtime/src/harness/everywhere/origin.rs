//! The origin's side of an `everywhere` test: calls the body on each node, and finds the first failure.

use std::time::Duration;

use peer_base::util::io_thread::{self, Pending};
use peer_base::util::timeouts::{Deadline, NAMES, UNLIMITED};
use peer_node::api::codec;
use peer_node::api::mailbox::Mailbox;
use peer_node::diag::error::Error;

use super::node::{self, Comment, Job};
use crate::harness::declare::{BodyError, Test};
use crate::harness::outcome::{Problem, RankCause, RankError, RankFailure};
use crate::origin::call_name::CallName;
use crate::origin::{Peer, attach, look_for_end};
use crate::scope::{self, Scope};

/// After one rank has failed, how long the test waits for other ranks that are also failing. One of those ranks may
/// have caused the first reported failure.
const FIRST_CAUSE: Duration = Duration::from_secs(1);

/// The name of the mailbox for the ranks' comments, chosen so that no test uses it by accident.
const COMMENTS: &str = "peer: comments of ranks";

/// The encoded result of a rank, or why its call failed.
type RankResult = Result<Vec<u8>, Error>;

/// The running and the failed ranks of a test.
struct Ranks {
    nodes: Vec<Peer>,
    calls: Pending<(usize, RankResult)>,
    running: Vec<usize>,
    failed: Vec<RankFailure>,
    comments: Mailbox<Comment>,
    scope: Scope,
}

/// Runs the body of `test` on all `nodes` until all have passed or one has failed.
pub(crate) async fn run(test: &'static Test, nodes: &[Peer]) -> Result<(), Problem> {
    let Some(scope) = scope::scope() else {
        return Err(Problem::Returned(BodyError::other("the `everywhere` test has no scope".to_owned())));
    };
    let _barriers = OwnBarriers::new(&scope, nodes);
    let mut ranks = Ranks::start(test, nodes, scope);
    while ranks.failed.is_empty() && ranks.next(Deadline::after(UNLIMITED)).await {}
    ranks.settle().await;
    ranks.last_comments().await;
    // Drop the pending calls. Otherwise the report would list each unfinished rank twice: as a running rank, and as a
    // call in flight.
    ranks.calls.clear();
    match ranks.first_cause() {
        None => Ok(()),
        Some(RankFailure { cause: RankCause::Reported(RankError::Skipped { why, .. }), .. }) => {
            Err(Problem::Skipped(why))
        }
        Some(failed) => Err(Problem::Rank(Box::new(failed))),
    }
}

impl Ranks {
    fn start(test: &'static Test, nodes: &[Peer], scope: Scope) -> Self {
        let comments = peer_node::node::route::mailbox::<Comment>(COMMENTS);
        let names: Vec<String> = nodes.iter().map(Peer::node).collect();
        // A node's `home` is the number that identifies its process in mailbox addresses. The node sent this number in
        // its hello message.
        let homes: Vec<u128> = nodes.iter().map(|node| node.current().link.home().unwrap_or_default()).collect();
        let mut calls: Pending<_> = Vec::new();
        for (rank, node) in nodes.iter().enumerate() {
            let job = Job {
                module: test.module.to_owned(),
                name: test.name.to_owned(),
                rank,
                names: names.clone(),
                homes: homes.clone(),
                comments: comments.address(),
            };
            let shown = CallName { function: test.whole_path().into(), rank: Some(rank) };
            let call = node.call_as(shown, node::run_rank, (codec::encoded(&job),)).timeout(UNLIMITED);
            calls.push(Box::pin(async move { (rank, call.await) }));
        }
        let running = (0..nodes.len()).collect();
        Self { nodes: nodes.to_vec(), calls, running, failed: Vec::new(), comments, scope }
    }

    /// Waits until one more rank has ended. Returns false if none is running or the deadline passes.
    async fn next(&mut self, deadline: Deadline) -> bool {
        loop {
            tokio::select! {
                biased;
                // Poll comments first, because a rank sends its comments before its result.
                Ok(said) = self.comments.recv_within(UNLIMITED) => self.take(said),
                ended = io_thread::within(deadline, io_thread::next(&mut self.calls)) => {
                    let Some(Some((rank, outcome))) = ended else { return false };
                    self.ended(rank, outcome);
                    return true;
                }
            }
        }
    }

    fn take(&self, (rank, text): Comment) {
        self.scope.comment(format!("rank {rank}: {text}"));
    }

    fn ended(&mut self, rank: usize, result: RankResult) {
        self.running.retain(|other| *other != rank);
        let cause = match result {
            Ok(result) => match node::result(&result) {
                Ok(()) => {
                    let node = &self.nodes[rank];
                    return self.scope.barriers().rank_leaves(&node.id().name, &node.node());
                }
                Err(mut error) => {
                    if let RankError::Panicked { panic, .. } = &mut error {
                        self.nodes[rank].current().panic_received(panic.location());
                        attach(&self.nodes[rank].current(), panic);
                    }
                    RankCause::Reported(error)
                }
            },
            Err(error) => RankCause::Lost(error),
        };
        let node = self.nodes[rank].node();
        self.failed.push(RankFailure { rank, node, cause, then: Vec::new(), running: Vec::new() });
    }

    /// After the first failure, waits for ranks that may have failed earlier but report later. Asks each running rank
    /// whether it is failing, and waits only for those that say yes or do not answer.
    async fn settle(&mut self) {
        if self.failed.is_empty() {
            return;
        }
        let deadline = Deadline::after(FIRST_CAUSE);
        let mut questions: Pending<_> = Vec::new();
        for &rank in &self.running {
            let question = self.nodes[rank].call_as(CallName::of("end of a rank"), node::is_failing, ());
            questions.push(Box::pin(async move { (rank, question.timeout(FIRST_CAUSE).await) }));
        }
        let mut suspects = Vec::new();
        while let Some(Some(answer)) = io_thread::within(deadline, io_thread::next(&mut questions)).await {
            match answer {
                (_, Ok(false)) => {}
                (rank, _) => suspects.push(rank),
            }
        }
        while suspects.iter().any(|rank| self.running.contains(rank)) && self.next(deadline).await {}
        // Wait longer for nodes that have crashed: their exit is reported only after their stack frames have been
        // symbolized.
        let named = Deadline::after(NAMES);
        while self.running.iter().any(|rank| look_for_end(&self.nodes[*rank].current())) && self.next(named).await {}
    }

    async fn last_comments(&mut self) {
        while let Ok(said) = self.comments.recv_within(std::time::Duration::ZERO).await {
            self.take(said);
        }
    }

    /// Returns the first failure. A skip counts only if nothing failed.
    fn first_cause(&mut self) -> Option<RankFailure> {
        self.failed.sort_by_key(RankFailure::order);
        let mut failed = self.failed.drain(..);
        let mut first = failed.next()?;
        first.then = failed.map(|other| format!("{}, {}", other.subject(), other.reason())).collect();
        first.running = self.running.clone();
        Some(first)
    }
}

/// While this guard exists, only the ranks take part in the test's barriers.
struct OwnBarriers(Scope);

impl OwnBarriers {
    fn new(scope: &Scope, nodes: &[Peer]) -> Self {
        scope.barriers().restrict(Some(nodes.iter().map(|node| node.id().name.to_string()).collect()));
        Self(scope.clone())
    }
}

impl Drop for OwnBarriers {
    fn drop(&mut self) {
        self.0.barriers().restrict(None);
    }
}
