//! The events that are reported to the owner of a peer, which is its scope. A node reports events
//! about itself in the same way.
//!
//! Peers and nodes do not depend on scopes. They reach their owner only through these traits.

use std::pin::Pin;

use peer_base::diag::node_id::NodeId;
use peer_base::diag::reason::Reason;
use peer_node::api::barrier::BarrierGate;
use peer_node::api::mailbox::{DeliveryProblem, MailboxMessage};

use super::fault_band::FaultBand;
use super::incidents::Incidents;
use super::lost_error::LostError;
use super::observation::Observations;
use super::pending_warning::{PendingWarning, WarningMessage};
use crate::output::excerpt::JournalExcerpt;

/// Receives events about peers. In a node, it receives events about the node itself.
pub trait PeerEventSink: Send + Sync {
    fn on_event(&self, name: &str, event: PeerEvent<'_>);
}

pub enum PeerEvent<'a> {
    /// The peer is starting, and has this identity. Without a label, reports call it by its
    /// `nickname`.
    Named { id: &'a NodeId, nickname: &'a str },
    /// The peer printed these bytes, which its journal has stored.
    Console(&'a [u8], JournalExcerpt),
    /// The peer's output has ended.
    ConsoleEnd,
    /// A note to add to the peer's console.
    Note(&'a str),
    /// A note for the peer's console about a fault that the test has injected.
    Fault(&'a str),
    /// No code of the test has received this error of the peer, which is an incident already.
    Lost(&'a LostError),
    /// The test has injected a fault that lasts for a period of time, such as a partition.
    FaultBand(&'a FaultBand),
    /// The peer is linked with `PeerDown::Crash`, and exited unexpectedly. The text describes the
    /// exit.
    Crashed(String),
    /// A warning that the test may check less than it seems to, for example because an injected
    /// fault had no effect. The warning is printed even if the test passes.
    PendingWarning(PendingWarning),
    /// The end of the peer has been observed, or the peer has reported on the crashes of its own
    /// peers.
    VerdictMayChange,
    /// The peer is down. The fields hold its full name, the reason and its last output. If a wait
    /// at a barrier fails as a result, the receiver of this event records that error in
    /// `observations`.
    Down {
        node: &'a str,
        reason: &'a Reason,
        output: &'a str,
        observations: &'a Observations,
    },
}

/// Work that waits for the destructors of dropped objects. It runs on the I/O thread.
pub(crate) type AfterDrops = Box<dyn FnOnce() + Send>;

pub trait PeerOwner: PeerEventSink + BarrierGate {
    fn incidents(&self) -> &Incidents;

    /// Delivers a message that a peer has sent.
    fn deliver(&self, message: MailboxMessage) -> Result<(), DeliveryProblem>;

    fn has_ended(&self) -> bool;

    /// Waits until the output of the peer `name`, which is gone, is in the captured output of a plain
    /// test. Any other owner has nothing to wait for.
    fn forward_last_output<'a>(
        &'a self,
        name: &'a str,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

    /// Whether a drop of the caller, or a call behind one, has not been sent to its node yet.
    fn has_unsent_drops(&self) -> bool;

    /// Ends the delay of the caller's drops, because its test goes on. Returns whether some work
    /// must wait for drops, and so needs [`after_object_drops`](Self::after_object_drops).
    fn send_object_drops(&self) -> bool;

    /// Runs `work` once the caller's drops have finished, and after the work that waits already.
    fn after_object_drops(&self, work: AfterDrops);

    /// Lets the caller's unfinished drops wait only for destructors, and no longer for the calls
    /// that still use their objects.
    fn hurry_object_drops(&self);

    /// Gives the calling test a warning, or else this owner.
    fn warn_caller(&self, message: WarningMessage) -> PendingWarning;

    /// Whether the test's own code will see an error that is returned to the current caller.
    fn errors_reach_test(&self) -> bool;
}
