//! Builds the message for a barrier time-out: which participants have arrived, which are missing,
//! and what the missing ones are doing.

use std::fmt::Write;
use std::time::Duration;

use peer_base::util::timeouts;
use peer_node::api::barrier::{Broken, Members, Who};
use peer_node::diag::error::Break;

use super::table::{Meeting, Wait};
use crate::snapshot::Snapshot;

pub(super) struct TimeoutReport<'a> {
    pub(super) whose: &'a str,
    pub(super) limit: Duration,
    /// The name of the origin, if it takes part.
    pub(super) origin: Option<&'a str>,
}

impl TimeoutReport<'_> {
    /// Builds the error that all waiting participants receive. `nodes` lists all participating
    /// nodes, and `waits` lists all barrier waits in the scope.
    pub(super) fn broken(&self, meeting: &Meeting, nodes: &[Snapshot], waits: &[Wait]) -> Broken {
        let limit = timeouts::display(self.limit);
        let mut text = format!(
            "timed out after {limit}, the barrier limit of {}\narrived:",
            self.whose
        );
        for one in &meeting.waiting {
            let _ = write!(
                text,
                "\n  {}, {} ago",
                one.label,
                timeouts::tenths(one.since.elapsed())
            );
        }
        let missing: Vec<&Snapshot> = nodes
            .iter()
            .filter(|node| !meeting.has_node(node.name()))
            .collect();
        let origin = self
            .origin
            .filter(|_| meeting.members != Members::Nodes && !meeting.has(&Who::Origin));
        text.push_str("\nmissing:");
        if let Members::Count(parties) = meeting.members {
            let more = (parties as usize).saturating_sub(meeting.waiting.len());
            let _ = write!(text, " {more} of {parties} parties; ");
            match self.origin {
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
                .at_barriers(at.map(|wait| (wait.name.clone(), wait.time)).collect());
            let _ = write!(text, "\n  `{}`: {}", node.node(), node.doing());
        }
        let Some(origin) = origin else {
            return Broken::new(Break::TimedOut, text);
        };
        let _ = write!(text, "\n  {origin} itself");
        for Wait { name, time, .. } in waits.iter().filter(|wait| wait.who == Who::Origin) {
            let _ = write!(
                text,
                ", at barrier `{name}`, for {}",
                timeouts::tenths(*time)
            );
        }
        let broken = Broken::new(Break::TimedOut, text);
        if meeting.members == Members::All {
            return broken.hint(format!(
                "{origin} must arrive, too; if only the nodes should meet at this barrier, use \
                 `.among_nodes()` in all participants"
            ));
        }
        broken
    }
}
