//! Builds the message for a barrier time-out: which participants have arrived, which are missing,
//! and what the missing ones are doing.

use std::time::Duration;

use peer_base::util::timeouts;
use peer_node::api::barrier::{BarrierMembers, BarrierParticipant, BrokenBarrier};
use peer_node::diag::error::BarrierBreakCause;

use super::table::{BarrierWaitSummary, PendingBarrier};
use crate::snapshot::{PeerBarrierWait, PeerSnapshot};

pub(super) struct BarrierTimeoutReport<'a> {
    pub(super) timed_out_label: &'a str,
    pub(super) limit: Duration,
    /// The name of the origin, if it takes part.
    pub(super) origin_label: Option<&'a str>,
}

impl BarrierTimeoutReport<'_> {
    /// Builds the error that all waiting participants receive. `nodes` lists all participating
    /// nodes, and `waits` lists all barrier waits in the scope.
    pub(super) fn build_error(
        &self,
        barrier: &PendingBarrier,
        nodes: &[PeerSnapshot],
        waits: &[BarrierWaitSummary],
    ) -> BrokenBarrier {
        let limit = timeouts::format_duration(self.limit);
        let mut text = format!(
            "timed out after {limit}, the barrier limit of {}\narrived:",
            self.timed_out_label
        );
        for waiter in &barrier.waiters {
            let waited = timeouts::format_tenths(waiter.arrived_at.elapsed());
            text += &format!("\n  {}, {waited} ago", waiter.label);
        }

        let mut missing: Vec<String> = nodes
            .iter()
            .filter(|node| !barrier.has_node(node.name()))
            .map(|node| describe_missing_node(node, waits))
            .collect();
        let missing_origin = self.missing_origin(barrier);
        if let Some(origin) = missing_origin {
            missing.push(describe_missing_origin(origin, waits));
        }
        text += &self.format_missing(barrier, &missing);

        let broken = BrokenBarrier::new(BarrierBreakCause::TimedOut, text);
        if let Some(origin) = missing_origin
            && barrier.members == BarrierMembers::All
        {
            return broken.with_hint(format!(
                "{origin} must arrive, too; if only the nodes should meet at this barrier, use \
                 `.among_nodes()` in all participants"
            ));
        }
        broken
    }

    /// Returns the name of the origin, if it takes part in `barrier` and has not arrived.
    fn missing_origin(&self, barrier: &PendingBarrier) -> Option<&str> {
        if barrier.members == BarrierMembers::Nodes
            || barrier.has_participant(&BarrierParticipant::Origin)
        {
            return None;
        }
        self.origin_label
    }

    /// Formats the part of the message that lists the `missing` participants.
    fn format_missing(&self, barrier: &PendingBarrier, missing: &[String]) -> String {
        let mut text = "\nmissing:".to_owned();
        if let BarrierMembers::Count(parties) = barrier.members {
            let missing_count = (parties as usize).saturating_sub(barrier.waiters.len());
            text += &format!(" {missing_count} of {parties} parties; ");

            if !missing.is_empty() {
                text += "these have not arrived:";
            } else if let Some(origin) = self.origin_label {
                text += &format!("all nodes and {origin} have arrived");
            } else {
                text += "all nodes have arrived";
            }
        }

        for participant in missing {
            text += &format!("\n  {participant}");
        }
        text
    }
}

/// Says what a node is doing instead, including its waits at other barriers.
fn describe_missing_node(node: &PeerSnapshot, waits: &[BarrierWaitSummary]) -> String {
    let node_waits = waits
        .iter()
        .filter(|wait| wait.participant.is_node(node.name()))
        .map(|wait| PeerBarrierWait {
            name: wait.name.clone(),
            waited: wait.waited,
        })
        .collect();
    let node = node.clone().with_barriers(node_waits);
    format!("`{}`: {}", node.node_name(), node.activity_summary())
}

/// Names the origin, with its waits at other barriers.
fn describe_missing_origin(origin: &str, waits: &[BarrierWaitSummary]) -> String {
    let mut text = format!("{origin} itself");
    for wait in waits {
        if wait.participant == BarrierParticipant::Origin {
            let waited = timeouts::format_tenths(wait.waited);
            text += &format!(", at barrier `{}`, for {waited}", wait.name);
        }
    }
    text
}
