//! All that is known about a failure, as data. [`ranking`](super::ranking) turns it into a cause.

use std::time::Duration;

use peer_base::diag::hang::{HangEvidence, WaitChain};
use peer_base::diag::location::Location;
use peer_base::diag::node_id::NodeId;
use serde::{Deserialize, Serialize};

use super::node_facts::{FailureContext, NodeFacts};
use crate::facts::place::Place;
use crate::foreign::titles::SessionActivity;

/// The evidence about one failed attempt.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Evidence {
    pub symptom: Symptom,
    /// The peer exits that the test did not request, oldest first.
    pub exits: Vec<Exit>,
    /// The uncaught panics that the failure message does not already show, oldest first.
    pub panics: Vec<Panic>,
    /// The errors that the test may not have received, oldest first.
    pub lost_errors: Vec<LostError>,
    /// What the threads, tasks and connections of the nodes were waiting for.
    pub hang: HangEvidence,
    /// The remote functions that the nodes were running.
    pub calls: Vec<Call>,
    pub facts: NodeFacts,
    /// The barrier whose time-out the failure reports.
    pub barrier: Option<MissedBarrier>,
    /// The source location at which the test itself was waiting when it timed out.
    pub test_place: Option<Place>,
}

impl Evidence {
    /// Adds the facts about the nodes, and continues the chains of waits into the nodes' child
    /// processes.
    pub fn add_facts(&mut self, context: FailureContext<'_>) {
        let sessions = context.sessions();
        for chain in self.wait_chains_mut() {
            sessions.follow_socket(&mut chain.end);
        }

        // A statement that is merely running matters only if it may be holding up a request.
        let has_timed_out_request = self.symptom.has_timed_out && !self.hang.requests.is_empty();
        let least_notable = if has_timed_out_request {
            SessionActivity::Working
        } else {
            SessionActivity::KeepsTransaction
        };
        self.facts = NodeFacts {
            sessions: sessions.find_notable(least_notable),
            ..NodeFacts::collect(context)
        };
    }

    /// Iterates over the wait chains of the requests, the calls, the stalls and the suspects.
    fn wait_chains_mut(&mut self) -> impl Iterator<Item = &mut WaitChain> {
        let hang = &mut self.hang;
        let request_chains = hang.requests.iter_mut().map(|request| &mut request.chain);
        let call_chains = self.calls.iter_mut().map(|call| &mut call.chain);
        request_chains
            .chain(call_chains)
            .chain(&mut hang.stalls)
            .chain(&mut hang.suspects)
    }

    /// The barrier whose time-out the failure reports, if it is known which nodes had not arrived.
    pub(super) fn barrier_with_missing_nodes(&self) -> Option<&MissedBarrier> {
        self.barrier
            .as_ref()
            .filter(|barrier| !barrier.missing.is_empty())
    }
}

/// How the failure appeared to the test.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Symptom {
    /// Whether the test waited for something that did not happen in time.
    pub has_timed_out: bool,
    /// Whether the test was repeating a check that returned quickly each time. If so, the test was
    /// not waiting for the answer to a request.
    pub is_polling: bool,
    /// Whether the test failed at a barrier.
    pub is_barrier: bool,
    /// Whether a remote function has returned an error to the test, which may explain the failure.
    pub has_returned_error: bool,
    /// Whether the failure message says that a client has no connection to its server.
    pub is_lost_connection: bool,
    /// Whether the failure is itself a node's panic, crash or failed boot, and therefore already
    /// states its cause.
    pub states_own_cause: bool,
    /// The peers whose failed start the failure reports.
    pub failed_starts: Vec<NodeId>,
    /// The peer whose end the failure reports.
    pub down_node: Option<NodeId>,
    /// Whether the failure is a checker's verdict on a history. Its explanation may quote a
    /// client's time-out, although the test has not waited for anything.
    pub is_invalid_history: bool,
    /// The nodes that the failure message mentions.
    pub named_nodes: Vec<NodeId>,
}

/// A barrier that has timed out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissedBarrier {
    pub name: String,
    /// The nodes that had not arrived.
    pub missing: Vec<NodeId>,
}

/// An exit of a peer that the test did not request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    pub node: NodeId,
    /// A description of the exit that is printed after the node name, such as
    /// `went down: exit status 3`.
    pub description: String,
    /// The exit status or the signal.
    pub status: String,
    pub location: Option<Location>,
    /// How long before the test's failure the peer exited.
    pub time_before_failure: Duration,
    /// Whether the peer crashed. If false, it exited with status 0.
    pub is_crash: bool,
    /// Whether a panic could have caused this exit. A panic makes a process exit or abort. So this
    /// is false if a signal other than SIGABRT killed the process.
    pub may_follow_panic: bool,
    pub relation: PeerRelation,
}

/// How a peer that went down is related to the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRelation {
    Linked,
    /// The peer is not linked, but it is the test's only node.
    Only,
    /// The peer is not linked, so the test might not be using it.
    Unlinked,
    /// A test has expected the exit of this unlinked peer, or the option `crashes` says to ignore
    /// it.
    Expected,
}

/// An uncaught panic in a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Panic {
    pub node: NodeId,
    /// The source location of the panic. For a panic in a library, this is the calling line in the
    /// user's code, if known.
    pub location: Location,
    /// The line in the library that panicked, if `location` points to the library's caller.
    pub raised_at: Option<Location>,
    /// Whether `location` is in a library only because no backtrace is available to find the
    /// calling line in the user's code.
    pub lacks_backtrace: bool,
    pub message: String,
    /// How long before the test's failure the panic happened.
    pub time_before_failure: Duration,
    /// The exit status or the signal, if the panic terminated the node.
    pub status: Option<String>,
    pub role: PanicRole,
    /// How many calls and requests the nodes are known to have answered between the panic and the
    /// failure.
    pub later_replies: usize,
}

/// How a panic is related to the other panics and the crashes of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PanicRole {
    /// Nothing suggests that the panic follows from another one.
    Original,
    /// The panic is about a poisoned lock or a closed channel, so an earlier panic may have caused
    /// it.
    Consequence,
    /// The panic happened while its thread was unwinding from an earlier panic, so the process
    /// aborted.
    InCleanup,
    /// The process that panicked has since crashed, and the test continued after that crash.
    Past,
}

/// The error of a cast, of a call whose result was dropped, or of a lost message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostError {
    /// `None` if the test itself has lost a message.
    pub node: Option<NodeId>,
    pub text: String,
    /// How long before the test's failure the error happened.
    pub time_before_failure: Duration,
    /// Whether the error is certain to be lost. If false, a spawned task has received the error,
    /// and may have handled it.
    pub is_certainly_lost: bool,
    pub is_panic: bool,
    /// Whether other tests use the node, too, and may have caused the error.
    pub is_shared: bool,
    /// How many calls and requests the nodes are known to have answered between the error and the
    /// failure.
    pub later_replies: usize,
    /// Whether the test allows the error, or has learned of its reason in another way.
    pub is_expected: bool,
}

/// A remote function that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Call {
    pub node: NodeId,
    pub function: String,
    /// Where the function is waiting.
    pub place: Place,
    /// The wait chain of the thread or task that runs the function. Empty if that thread or task
    /// was not found.
    pub chain: WaitChain,
    /// Whether a caller is waiting for the result. If false, a cast started the function, which may
    /// be a long-running server.
    pub is_awaited: bool,
    /// Whether the failure message mentions this function.
    pub is_named_by_failure: bool,
}
