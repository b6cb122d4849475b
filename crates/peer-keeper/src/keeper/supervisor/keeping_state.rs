//! What the keeper knows of a child whose descendants may outlive it.

use peer_base::util::timeouts::Deadline;

use crate::os::tree::PidAndStartTime;

#[derive(Default)]
pub(super) struct Keeping {
    pub(super) stage: KeepingStage,
    /// The node behind a wrapper command, if it was killed together with that command.
    pub(super) killed_node: Option<PidAndStartTime>,
}

#[derive(Clone, Copy, Default)]
pub(super) enum KeepingStage {
    #[default]
    BeforeExit,
    /// The child has exited, and the origin does not know yet whether descendants are left.
    Exited,
    /// The origin has received `Outlived`.
    Outlived { next_search: Deadline },
}

impl Keeping {
    /// Whether the origin waits for `Outlived` or `Gone`.
    pub(super) fn is_report_pending(&self) -> bool {
        matches!(self.stage, KeepingStage::Exited)
    }

    pub(super) fn is_search_due(&self) -> bool {
        match self.stage {
            KeepingStage::BeforeExit => false,
            KeepingStage::Exited => true,
            KeepingStage::Outlived { next_search } => next_search.remaining().is_zero(),
        }
    }
}
