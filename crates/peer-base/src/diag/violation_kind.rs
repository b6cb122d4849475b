//! The kinds of anomaly that make a history invalid.

use std::fmt;

/// What is wrong with an invalid history. A campaign reports one finding for each kind.
///
/// The kinds are few and coarse, so that one bug shows as the same kind in most runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ViolationKind {
    /// A reply has a value that no earlier request has written.
    InventedValue,
    /// A reply has a value whose write is known to have failed.
    AbortedValue,
    /// One request has taken effect twice.
    Duplicate,
    /// A reply lacks a write that the system still had.
    StaleRead,
    /// The system has lost a write.
    LostWrite,
    /// A reply is out of date, but the history does not show whether the newer state was lost.
    StaleOrLost,
    /// Two updates of the same state have both succeeded.
    ConflictingUpdates,
    /// The replies disagree about the order of the writes, or contradict the order of the requests.
    WrongOrder,
    /// A transaction saw a part of another one, or did not see its own steps.
    PartialTransaction,
    /// Transactions depend on each other only through their writes (G0 and G1c).
    CircularFlow,
    /// A cycle of transactions has no adjacent read-write dependencies (G-single, G-nonadjacent).
    ReadSkew,
    /// A cycle of transactions has adjacent read-write dependencies (G2-item).
    WriteSkew,
    /// The user's own check has found a counterexample.
    CustomRule,
    /// A wrong reply that fits no other kind.
    #[default]
    ImpossibleReply,
}

impl ViolationKind {
    /// The identifier of the kind in `campaign.json`.
    pub fn name(self) -> &'static str {
        match self {
            Self::InventedValue => "invented_value",
            Self::AbortedValue => "aborted_value",
            Self::Duplicate => "duplicate",
            Self::StaleRead => "stale_read",
            Self::LostWrite => "lost_write",
            Self::StaleOrLost => "stale_read_or_lost_write",
            Self::ConflictingUpdates => "conflicting_updates",
            Self::WrongOrder => "wrong_order",
            Self::PartialTransaction => "partial_transaction",
            Self::CircularFlow => "circular_flow",
            Self::ReadSkew => "read_skew",
            Self::WriteSkew => "write_skew",
            Self::CustomRule => "custom_rule",
            Self::ImpossibleReply => "impossible_reply",
        }
    }

    /// Whether a violation of this kind may be one of the kind `precise`, with too little evidence.
    pub fn may_be(self, precise: Self) -> bool {
        self == Self::StaleOrLost && matches!(precise, Self::StaleRead | Self::LostWrite)
    }
}

impl fmt::Display for ViolationKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name().replace('_', " "))
    }
}

/// A set of kinds. The default is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ViolationKinds(u32);

impl ViolationKinds {
    pub const NONE: Self = Self(0);

    pub fn contains(self, kind: ViolationKind) -> bool {
        self.0 & Self::bit(kind) != 0
    }

    fn bit(kind: ViolationKind) -> u32 {
        1 << kind as u32
    }
}

impl FromIterator<ViolationKind> for ViolationKinds {
    fn from_iter<I: IntoIterator<Item = ViolationKind>>(kinds: I) -> Self {
        let bits = kinds.into_iter().map(Self::bit);
        Self(bits.fold(0, |all, bit| all | bit))
    }
}
