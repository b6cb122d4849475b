//! All that is known about a failure, as data. [`ranking`](super::ranking) turns it into a cause.

use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::diag::node_id::NodeId;
use peer_inspect::hang::{Chain, Hang};

use serde::Serialize;

use super::node_facts::NodeFacts;
use super::place::Place;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Evidence {
    pub(crate) symptom: Symptom,
    /// The peer exits that the test did not request, oldest first.
    pub(crate) exits: Vec<Exit>,
    /// The uncaught panics that the failure message does not already show, oldest first.
    pub(crate) panics: Vec<Panic>,
    pub(crate) hang: Hang,
    pub(crate) calls: Vec<Call>,
    pub(crate) facts: NodeFacts,
    /// The source location at which the test itself was waiting when it timed out.
    pub(crate) place: Option<Place>,
}

/// How the failure appeared to the test.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Symptom {
    /// Whether the test waited for something that did not happen in time.
    pub(crate) has_waited: bool,
    /// Whether the test was repeating a check that returned quickly each time. If so, the test was not waiting for the
    /// answer to a request.
    pub(crate) is_polling: bool,
    pub(crate) is_barrier: bool,
    /// Whether the test failed with the error of a call whose function returned an error.
    pub(crate) is_returned: bool,
    pub(crate) is_lost_connection: bool,
    /// Whether the failure is itself a node's panic, crash or failed boot, and therefore already states its cause.
    pub(crate) is_explained: bool,
    /// Whether the failure is a checker's verdict on a history. Its explanation may quote a client's time-out, although
    /// the test has not waited for anything.
    pub(crate) is_invalid_history: bool,
    /// The nodes that the failure message mentions.
    pub(crate) nodes: Vec<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Exit {
    pub(crate) node: NodeId,
    /// A description of the exit that is printed after the node name, such as `went down: exit status 3`.
    pub(crate) what: String,
    /// The exit status or the signal.
    pub(crate) status: String,
    pub(crate) location: Option<Location>,
    /// How long before the test's failure the peer exited.
    pub(crate) before: Duration,
    /// Whether the peer crashed. If false, the peer is a short-lived tool that exited after finishing its work.
    pub(crate) is_crash: bool,
    /// Whether a panic could have caused this exit. A panic makes a process exit or abort. So this is false if a signal
    /// other than SIGABRT killed the process.
    pub(crate) may_follow_panic: bool,
    pub(crate) relation: Relation,
}

/// How a peer that went down is related to the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Relation {
    Linked,
    /// The peer is not linked, but it is the test's only node.
    Only,
    /// The peer is not linked, so the test might not be using it.
    Unlinked,
    /// The peer is not linked, and a test has expected its exit.
    Expected,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Panic {
    pub(crate) node: NodeId,
    /// The source location of the panic. For a panic in a library, this is the calling line in the user's code, if
    /// known.
    pub(crate) location: Location,
    /// The line in the library that panicked, if `location` points to the library's caller.
    pub(crate) raised_at: Option<Location>,
    /// Whether `location` is in a library only because no backtrace is available to find the calling line in the user's
    /// code.
    pub(crate) lacks_backtrace: bool,
    pub(crate) message: String,
    /// How long before the test's failure the panic happened.
    pub(crate) before: Duration,
    /// The exit status or the signal, if the panic terminated the node.
    pub(crate) status: Option<String>,
    pub(crate) role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Role {
    Original,
    /// The panic is about a poisoned lock or a closed channel, so an earlier panic may have caused it.
    Consequence,
    /// The panic happened while its thread was unwinding from an earlier panic, so the process aborted.
    InCleanup,
    /// The process that panicked has since crashed, and the test continued after that crash.
    Past,
}

/// A remote function that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Call {
    pub(crate) node: NodeId,
    pub(crate) function: String,
    pub(crate) place: Place,
    /// The wait chain of the thread or task that runs the function. Empty if that thread or task was not found.
    pub(crate) chain: Chain,
    /// Whether a caller is waiting for the result. If false, a cast started the function, which may be a long-running
    /// server.
    pub(crate) is_awaited: bool,
    /// Whether the failure message mentions this function.
    pub(crate) is_named: bool,
}
