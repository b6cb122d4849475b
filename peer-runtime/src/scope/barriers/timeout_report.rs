//! Builds the message for a barrier time-out: which participants have arrived, which are missing,
//! and what the missing ones are doing.

use std::fmt::Write;
use std::time::Duration;

use peer_base::util::timeouts;
use peer_node::api::barrier::{BarrierMembers, BarrierParticipant, BrokenBarrier};
use peer_node::diag::error::BarrierBreakCause;

use super::table::{BarrierWaitSummary, PendingBarrier};
use crate::snapshot::PeerSnapshot;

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
        meeting: &PendingBarrier,
        nodes: &[PeerSnapshot],
        waits: &[BarrierWaitSummary],
    ) -> BrokenBarrier {
        let limit = timeouts::format_duration(self.limit);
        let mut text = format!(
            "timed out after {limit}, the barrier limit of {}\narrived:",
            self.timed_out_label
        );
        for one in &meeting.waiters {
            let _ = write!(
                text,
                "\n  {}, {} ago",
                one.label,
                timeouts::format_tenths(one.arrived_at.elapsed())
            );
        }
        let missing: Vec<&PeerSnapshot> = nodes
            .iter()
            .filter(|node| !meeting.has_node(node.name()))
            .collect();
        let origin = self.origin_label.filter(|_| {
            meeting.members != BarrierMembers::Nodes
                && !meeting.has_participant(&BarrierParticipant::Origin)
        });
        text.push_str("\nmissing:");
        if let BarrierMembers::Count(parties) = meeting.members {
            let more = (parties as usize).saturating_sub(meeting.waiters.len());
            let _ = write!(text, " {more} of {parties} parties; ");
            match self.origin_label {
                _ if !missing.is_empty() || origin.is_some() => {
                    text.push_str("these have not arrived:")
                }
                Some(origin) => text.push_str(&format!("all nodes and {origin} have arrived")),
                None => text.push_str("all nodes have arrived"),
            }
        }
        for node in missing {
            let at = waits.iter().filter(|wait| wait.who.is_node(node.name()));
            let node = node
                .clone()
                .with_barriers(at.map(|wait| (wait.name.clone(), wait.waited)).collect());
            let _ = write!(
                text,
                "\n  `{}`: {}",
                node.node_name(),
                node.activity_summary()
            );
        }
        let Some(origin) = origin else {
            return BrokenBarrier::new(BarrierBreakCause::TimedOut, text);
        };
        let _ = write!(text, "\n  {origin} itself");
        for BarrierWaitSummary {
            name, waited: time, ..
        } in waits
            .iter()
            .filter(|wait| wait.who == BarrierParticipant::Origin)
        {
            let _ = write!(
                text,
                ", at barrier `{name}`, for {}",
                timeouts::format_tenths(*time)
            );
        }
        let broken = BrokenBarrier::new(BarrierBreakCause::TimedOut, text);
        if meeting.members == BarrierMembers::All {
            return broken.with_hint(format!(
                "{origin} must arrive, too; if only the nodes should meet at this barrier, use \
                 `.among_nodes()` in all participants"
            ));
        }
        broken
    }
}
