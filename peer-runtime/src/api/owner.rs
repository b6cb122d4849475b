//! The events that a control process, or a node, reports to its owner.
//!
//! The modules `origin` and `node` do not know scopes. They know only these traits.

use std::sync::Arc;
use std::time::Instant;

use crate::api::barrier::BarrierGate;
use crate::api::mailbox::Message;
use crate::api::observation::Observations;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::diag::caveat::Caveat;
use crate::diag::fault_band::FaultBand;
use crate::diag::leak::Leak;
use crate::diag::reason::Reason;

/// Receives the events of peers or, in a node, of the node itself.
pub(crate) trait PeerEvents: Send + Sync {
    fn event(&self, name: &str, event: PeerEvent<'_>);
}

pub(crate) enum PeerEvent<'a> {
    /// It is about to start, and has this label.
    Labelled(&'a Arc<str>),
    /// It printed these bytes.
    Console(&'a [u8]),
    /// It prints nothing more.
    ConsoleEnd,
    /// A line for its console.
    Note(&'a str),
    /// A line for its console about a fault that the test has injected.
    Fault(&'a str),
    /// It sent a message; in a node, the origin sent one to it.
    Message(Message),
    /// The test has injected a fault that lasts.
    Band(&'a FaultBand),
    /// It leaked a process. Its console already says so.
    Leaked(Leak),
    /// It is linked, and ended unexpectedly.
    Exited(Arc<UnexpectedExit>),
    /// It is not linked, and has crashed.
    UnlinkedCrash(Arc<UnexpectedExit>),
    /// A caller received a panic from this location.
    PanicReceived(&'a str),
    /// It is linked with `PeerDown::Crash`, and ended unexpectedly. The text is a report about it.
    Crashed { report: String, at: Instant, is_trap: bool },
    /// Something may make a pass prove less than it seems to.
    Caveat(Caveat),
    /// It is down: its full name, the reason and its last output. A barrier that breaks adds to `observations`.
    Down { node: &'a str, reason: &'a Reason, output: &'a str, observations: &'a Observations },
}

pub(crate) trait Owner: PeerEvents + BarrierGate {
    /// Whether an error that the calling code receives now reaches the test.
    fn errors_reach_test(&self) -> bool;
}
