//! All that is known about a failure, as data. [`ranking`](super::ranking) turns it into a cause.

use std::time::Duration;

use super::node_facts::NodeFacts;
use crate::diag::location::Location;
use crate::diag::node_id::NodeId;
use crate::stacks::hang::{Chain, Hang};

#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    pub(super) symptom: Symptom,
    /// The ends of peers that the test did not ask for. Oldest first.
    pub(super) exits: Vec<Exit>,
    /// The panics that no program has caught, and that the failure does not show itself. Oldest first.
    pub(super) panics: Vec<Panic>,
    pub(super) hang: Hang,
    pub(super) calls: Vec<Call>,
    /// The error of a remote function that the failure shows.
    pub(super) returned: Option<Returned>,
    pub(super) facts: NodeFacts,
    /// Where the test itself was when its time was over.
    pub(super) place: Option<String>,
}

/// What the test saw.
#[derive(Clone, Debug, Default)]
pub(super) struct Symptom {
    /// Whether it waited for something that did not happen in time.
    pub(super) has_waited: bool,
    /// Whether it was repeating a check that ended quickly, so that it waited for no request.
    pub(super) is_polling: bool,
    pub(super) is_barrier: bool,
    pub(super) is_lost_connection: bool,
    /// Whether it is the panic, the crash or the failed boot of a node, and so says why.
    pub(super) is_explained: bool,
    /// The nodes that it names.
    pub(super) nodes: Vec<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exit {
    pub(crate) node: NodeId,
    /// Continues the name of the node: `went down: exit status 3`.
    pub(crate) what: String,
    /// The exit status or the signal.
    pub(crate) status: String,
    pub(crate) location: Option<Location>,
    /// The time until the failure.
    pub(crate) before: Duration,
    /// Otherwise it is a tool that has finished.
    pub(super) is_crash: bool,
    /// After a panic, a process exits or aborts. Another signal has another reason.
    pub(super) may_follow_panic: bool,
    pub(super) relation: Relation,
}

/// What a peer that went down has to do with the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    Linked,
    /// It is not linked, and the test has no other node.
    Only,
    /// It is not linked, so the test may not use it.
    Unlinked,
    /// It is not linked, and a test has expected its end.
    Expected,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Panic {
    pub(crate) node: NodeId,
    /// The user's line, if that is known.
    pub(crate) location: Location,
    /// The library's line, if `location` is that of its caller.
    pub(crate) raised_at: Option<Location>,
    /// Whether `location` is in a library, and a backtrace would show the user's line.
    pub(crate) lacks_backtrace: bool,
    pub(crate) message: String,
    /// The time until the failure.
    pub(crate) before: Duration,
    /// The exit status or the signal, if the panic has ended its node.
    pub(crate) status: Option<String>,
    pub(super) role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Original,
    /// An earlier panic may have caused it: it is about a poisoned lock or a closed channel.
    Consequence,
    /// It happened while its thread unwound from an earlier panic, so the process aborted.
    InCleanup,
    /// Its process has crashed since, and the test went on.
    Past,
}

/// A remote function that a node runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) node: NodeId,
    pub(crate) function: String,
    /// Where it is, with its callers, in the words of the node.
    pub(crate) place: String,
    pub(crate) location: Option<Location>,
    /// Begins with the thread or the task that runs it. Empty if that was not found.
    pub(crate) chain: Chain,
    /// Otherwise a cast has started it, and it may be a whole server.
    pub(super) is_awaited: bool,
    /// Whether the failure names this function.
    pub(super) is_named: bool,
}

/// An error that a remote function has returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Returned {
    pub(crate) node: NodeId,
    pub(crate) function: String,
    pub(crate) text: String,
    /// The `?` in the function.
    pub(crate) location: Option<Location>,
}
