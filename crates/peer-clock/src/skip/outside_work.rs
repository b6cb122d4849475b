//! Makes the steps of one skip wait for replies and for delayed frames, within a budget.

use super::activity::NodeActivity;
use crate::formula::{Nanos, duration};
use crate::interface::{Shortfall, SkipOwner};
use crate::replies::{Awaited, NodeSockets, ReplyLimits, WatchResult, shortened};

// The budgets of a whole skip, as multiples of its patience. Without them, constant traffic would
// make a run as slow as real time.
const REPLY_BUDGET: i64 = 15;
const POSSIBLE_DATA_BUDGET: i64 = 10;
const DELAYED_FRAMES_BUDGET: i64 = 10;
/// The same for the connections in one step. Under a workload, one of them is always busy.
const STEP_BUDGET: i64 = 2;

#[derive(Clone, Copy)]
enum WaitReason {
    Connection(Awaited),
    DelayedFrame,
}

pub(super) struct OutsideWork<'a> {
    owner: &'a dyn SkipOwner,
    patience: Nanos,
    /// Whether delayed frames are awaited. That ends when they have outlasted the patience.
    awaits_frames: bool,
    /// The reason for which the last look has made the step wait, and the time of that look.
    last_wait: Option<(WaitReason, Nanos)>,
    spent_on_replies: Nanos,
    spent_on_possible_data: Nanos,
    spent_on_frames: Nanos,
    spent_on_frames_in_step: Nanos,
    spent_on_connections_in_step: Nanos,
    /// The number of steps that have used up their budget. Each shortens that of the later ones.
    busy_steps: u32,
    /// Whether a node has sent data since the last step.
    pub(super) has_traffic: bool,
    /// Whether the last look may have let a test network deliver frames.
    pub(super) has_network: bool,
}

impl<'a> OutsideWork<'a> {
    pub(super) fn new(owner: &'a dyn SkipOwner, patience: Nanos, awaits_frames: bool) -> Self {
        Self {
            owner,
            patience,
            awaits_frames,
            last_wait: None,
            spent_on_replies: 0,
            spent_on_possible_data: 0,
            spent_on_frames: 0,
            spent_on_frames_in_step: 0,
            spent_on_connections_in_step: 0,
            busy_steps: 0,
            has_traffic: false,
            has_network: false,
        }
    }

    /// Looks at the connections and the networks of the nodes, and returns whether the step must
    /// wait.
    pub(super) fn look(&mut self, nodes: &[NodeActivity], now: Nanos) -> bool {
        self.charge_last_wait(now);

        let has_delayed_frames = self.look_at_networks();
        let awaited = self.look_at_connections(nodes, now);
        let reason = if has_delayed_frames {
            Some(WaitReason::DelayedFrame)
        } else {
            awaited.map(WaitReason::Connection)
        };

        self.last_wait = reason.map(|reason| (reason, now));
        reason.is_some()
    }

    pub(super) fn begin_next_step(&mut self) {
        self.has_traffic = false;
        self.spent_on_frames_in_step = 0;
        self.spent_on_connections_in_step = 0;
    }

    fn charge_last_wait(&mut self, now: Nanos) {
        let Some((reason, since)) = self.last_wait else {
            return;
        };

        let time = now - since;
        if matches!(reason, WaitReason::Connection(_)) {
            self.spent_on_connections_in_step += time;
        }
        match reason {
            WaitReason::Connection(Awaited::MissingReply) => self.spent_on_replies += time,
            WaitReason::Connection(Awaited::PossibleData) => self.spent_on_possible_data += time,
            WaitReason::DelayedFrame => {
                self.spent_on_frames += time;
                self.spent_on_frames_in_step += time;
            }
        }
    }

    fn budget(&self, multiple: i64) -> Nanos {
        self.patience.saturating_mul(multiple)
    }

    /// Returns whether the step must wait for a delayed frame.
    fn look_at_networks(&mut self) -> bool {
        if !self.awaits_frames {
            return false;
        }

        let has_delayed_frames = self.owner.has_delayed_frames();
        self.has_network = has_delayed_frames.is_some();
        if has_delayed_frames != Some(true) {
            return false;
        }

        self.awaits_frames = self.spent_on_frames_in_step < self.patience
            && self.spent_on_frames < self.budget(DELAYED_FRAMES_BUDGET);
        if !self.awaits_frames {
            self.owner.on_shortfall(0, Shortfall::DelayedLink);
        }
        self.awaits_frames
    }

    fn look_at_connections(&mut self, nodes: &[NodeActivity], now: Nanos) -> Option<Awaited> {
        let mut sockets = NodeSockets::default();
        for node in nodes {
            sockets.add_node(&node.processes);
        }
        let limits = ReplyLimits {
            patience: self.patience,
            has_time_for_replies: self.spent_on_replies < self.budget(REPLY_BUDGET),
            has_time_for_possible_data: self.spent_on_possible_data
                < self.budget(POSSIBLE_DATA_BUDGET),
        };

        let mut awaited = None;
        for (index, node) in nodes.iter().enumerate() {
            let result = node
                .clock
                .connections
                .lock()
                .look(&sockets, index, limits, now);
            awaited = awaited.max(result.awaited);
            self.has_traffic |= result.has_sent;
            self.report(index, result);
        }

        let step_budget = shortened(self.budget(STEP_BUDGET), self.busy_steps);
        let is_step_too_busy =
            awaited.is_some() && self.spent_on_connections_in_step >= step_budget;
        if is_step_too_busy || !limits.has_time_for_possible_data {
            self.owner.on_shortfall(0, Shortfall::ConstantTraffic);
        }
        if is_step_too_busy {
            self.busy_steps += 1;
            return None;
        }
        awaited
    }

    fn report(&self, node_index: usize, result: WatchResult) {
        if let Some((server, waited)) = result.missed {
            let waited = duration(waited);
            self.owner
                .on_shortfall(node_index, Shortfall::NoReply { server, waited });
        }
        if let Some((server, is_prompt)) = result.out_of_time {
            let waited = duration(self.spent_on_replies);
            self.owner.on_shortfall(
                node_index,
                Shortfall::TooManyReplies {
                    server,
                    waited,
                    is_prompt,
                },
            );
        }
    }
}
