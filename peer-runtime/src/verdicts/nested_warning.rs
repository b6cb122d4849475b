//! The warnings about the peers that a node has started, as that node reports them to its origin.

use serde::{Deserialize, Serialize};

use super::warning::Warning;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NestedPeerWarning {
    kind: NestedWarningKind,
    pub(crate) text: String,
}

/// The kinds of warnings that a node reports. The others are about the node's own checks, which
/// its stop may have cut short, or have their own message, as lost errors do.
///
/// The order of the variants is a part of the wire format.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum NestedWarningKind {
    Exit,
    Stop,
    Crash,
    Panic,
    Child,
    Sanitizer,
    Leak,
}

impl NestedPeerWarning {
    /// The mailbox to which a node sends the list, just before it halts.
    pub(crate) const MAILBOX: &str = "peer:inner-warnings";

    /// Returns `None` if a node does not report this kind.
    pub(crate) fn new(kind: Warning, text: String) -> Option<Self> {
        let kind = match kind {
            Warning::Exit => NestedWarningKind::Exit,
            Warning::Stop => NestedWarningKind::Stop,
            Warning::Crash => NestedWarningKind::Crash,
            Warning::Panic => NestedWarningKind::Panic,
            Warning::Child => NestedWarningKind::Child,
            Warning::Sanitizer => NestedWarningKind::Sanitizer,
            Warning::Leak => NestedWarningKind::Leak,
            _ => return None,
        };
        Some(Self { kind, text })
    }

    pub(crate) fn kind(&self) -> Warning {
        match self.kind {
            NestedWarningKind::Exit => Warning::Exit,
            NestedWarningKind::Stop => Warning::Stop,
            NestedWarningKind::Crash => Warning::Crash,
            NestedWarningKind::Panic => Warning::Panic,
            NestedWarningKind::Child => Warning::Child,
            NestedWarningKind::Sanitizer => Warning::Sanitizer,
            NestedWarningKind::Leak => Warning::Leak,
        }
    }
}
