//! The events that are reported to the owner of a peer, which is its scope. A node reports events
//! about itself in the same way.
//!
//! Peers and nodes do not depend on scopes. They reach their owner only through these traits.

use peer_base::diag::node_id::NodeId;
use peer_base::diag::reason::Reason;
use peer_node::api::barrier::BarrierGate;
use peer_node::api::mailbox::{DeliveryProblem, MailboxMessage};

use super::fault_band::FaultBand;
use super::incidents::Incidents;
use super::lost_error::LostError;
use super::observation::Observations;
use super::pending_warning::PendingWarning;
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

/// Tells a node to drop an object.
pub type ObjectDrop = Box<dyn FnOnce() + Send>;

pub trait PeerOwner: PeerEventSink + BarrierGate {
    fn incidents(&self) -> &Incidents;

    /// Delivers a message that a peer has sent.
    fn deliver(&self, message: MailboxMessage) -> Result<(), DeliveryProblem>;

    fn has_ended(&self) -> bool;

    /// Runs `object_drop` now, or once the calling test has shown that it is not failing.
    fn drop_object(&self, object_drop: ObjectDrop);

    /// Runs the drops that `drop_object` has delayed, because the test goes on.
    fn send_object_drops(&self);

    /// Whether the test's own code will see an error that is returned to the current caller.
    fn errors_reach_test(&self) -> bool;
}
