//! Notices that the reads, or the requests of some clients, do not succeed while no fault is in
//! effect. The other requests make enough progress to hide that, and the next kill may end it.
//!
//! A healthy system can look the same: a read may block by design, a lease may hold up reads, and a
//! client may be bound to a node that is still catching up. A history knows neither what a request
//! waits for nor which node it goes to. So a partial outage is only a note, and the waits for its
//! end take a bounded share of the run, and do not count against the test's time limit.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use peer_base::util::timeouts::format_tenths;
use peer_runtime::eventually;
use peer_runtime::facade::scope::Scope;
use peer_runtime::facade::verdicts::WarningMessage;

use super::nodes::board::Board;
use super::outages::Gap;
use super::recovery::Recovery;
use crate::history::{AnyHistory, RequestGroup, Requests};

/// Beyond the time of one full wait, the waits may take the time of the run divided by this.
const RUN_TIME_DIVISOR: u32 = 10;

/// A group of requests that has an unusual outage.
struct Suspect<'h> {
    history: &'h dyn AnyHistory,
    /// The position of the history among those of the test.
    history_index: usize,
    group: RequestGroup,
    /// How many requests of the group had succeeded before the wait.
    earlier_successes: usize,
}

impl Suspect<'_> {
    /// Clients that have stopped owe no success.
    fn is_cleared(&self) -> bool {
        self.history.client_count().is_none()
            || self.history.count_successes(self.group) > self.earlier_successes
    }
}

/// A group of requests that a note has named.
struct NotedGroup {
    history_index: usize,
    group: RequestGroup,
}

pub(super) struct PartialOutageWatch<'a> {
    recovery: &'a Recovery,
    board: &'a Board,
    scope: &'a Scope,
    started_at: Instant,
    /// The time of all waits so far.
    waited: Cell<Duration>,
    /// These groups get no further wait and no further note.
    noted: RefCell<Vec<NotedGroup>>,
}

impl<'a> PartialOutageWatch<'a> {
    pub(super) fn new(recovery: &'a Recovery, board: &'a Board, scope: &'a Scope) -> Self {
        Self {
            recovery,
            board,
            scope,
            started_at: Instant::now(),
            waited: Cell::default(),
            noted: RefCell::default(),
        }
    }

    /// Waits until each group with an unusual outage in `gap` has had a success, or a trigger
    /// fires. Notes the groups that have had none in time. Returns whether it has waited.
    pub(super) async fn wait_for_end(&self, gap: &Gap) -> bool {
        let limit = self.recovery.time_until_note();
        if !may_wait(self.waited.get(), limit, self.started_at.elapsed()) {
            return false;
        }

        let histories = self.recovery.histories();
        let mut suspects = Vec::new();
        for (index, history) in histories.iter().enumerate() {
            suspects.extend(self.find_suspects(history.as_ref(), index, gap));
        }
        if suspects.is_empty() {
            return false;
        }

        // The limit counts from now. The earlier time may have been an outage of all clients.
        let began = Instant::now();
        let waiting = eventually(limit, async || suspects.iter().all(Suspect::is_cleared));
        let exclusion = self.scope.excluded_time().begin_activity(limit);
        let result = self.board.while_empty(waiting).await;
        drop(exclusion);
        self.waited.update(|waited| waited + began.elapsed());

        if let Some(Err(_)) = result {
            for of_history in suspects.chunk_by(|a, b| a.history_index == b.history_index) {
                self.note_uncleared(of_history, gap, began);
            }
        }
        true
    }

    fn find_suspects<'h>(
        &self,
        history: &'h dyn AnyHistory,
        history_index: usize,
        gap: &Gap,
    ) -> Vec<Suspect<'h>> {
        let mut suspects = Vec::new();
        for group in watched_groups(history.client_count().unwrap_or(0)) {
            let earlier_successes = history.count_successes(group);
            let outage = history.find_partial_outage(gap.began, group);
            let is_unusual = outage.is_some_and(|outage| outage.is_unusual());
            if is_unusual && !self.is_noted(history_index, group) {
                suspects.push(Suspect {
                    history,
                    history_index,
                    group,
                    earlier_successes,
                });
            }
        }
        suspects
    }

    fn is_noted(&self, history_index: usize, group: RequestGroup) -> bool {
        self.noted
            .borrow()
            .iter()
            .any(|noted| noted.history_index == history_index && noted.group.includes(group))
    }

    /// Raises one note for the suspects of one history that have had no success since `wait_began`.
    fn note_uncleared(&self, suspects: &[Suspect<'_>], gap: &Gap, wait_began: Instant) {
        let waited = wait_began.elapsed();
        let mut groups = Vec::new();
        let mut last_attempt = None;
        for suspect in suspects {
            let &Suspect {
                history,
                history_index,
                group,
                ..
            } = suspect;
            // A larger group comes before its parts, so those are not named again.
            if suspect.is_cleared() || self.is_noted(history_index, group) {
                continue;
            }
            let Some(outage) = history.find_partial_outage(gap.began, group) else {
                continue;
            };
            // If such requests are rare, the next one may well succeed.
            if outage.began + outage.tried_for < wait_began + waited / 2 {
                continue;
            }

            groups.push(group);
            last_attempt.get_or_insert(outage.last_attempt);
            self.noted.borrow_mut().push(NotedGroup {
                history_index,
                group,
            });
        }
        let Some(last_attempt) = last_attempt else {
            return;
        };

        let when = match &gap.last_faults {
            // A campaign keeps a limited number of distinct warnings, and these notes must not use
            // that up with one variant for each combination of faults.
            Some(_) if self.recovery.trial.later_round().is_some() => "after a fault".to_owned(),
            Some(faults) => format!("after {faults} had ended"),
            None => "before the first fault".to_owned(),
        };
        let note = format!(
            "{} had no success for {} without a fault in effect, {when}; unless they are meant to \
             wait or to be refused, that is a hang, which a later fault may have ended; the last \
             attempt: {last_attempt}",
            describe_groups(&groups),
            format_tenths(waited),
        );
        self.recovery
            .incidents
            .raise_warning(WarningMessage::HistoryNote(note));
    }
}

/// Whether another wait of up to `limit` may begin, after the earlier ones have taken `waited`.
fn may_wait(waited: Duration, limit: Duration, run_time: Duration) -> bool {
    waited <= limit + run_time / RUN_TIME_DIVISOR
}

/// Lists the groups that can have a partial outage. Each group comes before its parts.
fn watched_groups(client_count: usize) -> Vec<RequestGroup> {
    let mut groups = vec![RequestGroup::of_all_clients(Requests::Reads)];
    for client in 0..client_count {
        for requests in [Requests::All, Requests::Reads, Requests::Changes] {
            groups.push(RequestGroup {
                requests,
                client: Some(client),
            });
        }
    }
    groups
}

/// Names groups, as in "all reads and the changes of clients 1, 2".
fn describe_groups(groups: &[RequestGroup]) -> String {
    let mut parts = Vec::new();
    for (requests, noun) in [
        (Requests::Reads, "reads"),
        (Requests::Changes, "changes"),
        (Requests::All, "requests"),
    ] {
        if groups.contains(&RequestGroup::of_all_clients(requests)) {
            parts.push(format!("all {noun}"));
        }

        let clients: Vec<String> = groups
            .iter()
            .filter(|group| group.requests == requests)
            .filter_map(|group| Some(group.client?.to_string()))
            .collect();
        match &clients[..] {
            [] => {}
            [client] => parts.push(format!("the {noun} of client {client}")),
            _ => parts.push(format!("the {noun} of clients {}", clients.join(", "))),
        }
    }
    parts.join(" and ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_waits_take_a_bounded_share_of_the_run() {
        let seconds = Duration::from_secs;
        assert!(may_wait(seconds(3), seconds(3), seconds(4)));
        assert!(!may_wait(seconds(6), seconds(3), seconds(20)));
        assert!(may_wait(seconds(6), seconds(3), seconds(40)));
    }

    #[test]
    fn no_group_comes_after_one_of_its_parts() {
        let groups = watched_groups(2);
        assert_eq!(groups.len(), 7);
        for (index, group) in groups.iter().enumerate() {
            assert!(!groups[..index].iter().any(|part| group.includes(*part)));
        }
    }
}
