//! Finds out whether the latest requests of a history, or those of one kind or one client, have all
//! gone without success.
//!
//! ```text
//! client 0   [ok] [ok]   [error]  [error]  [waiting ..
//! client 1     [ok]  [waiting ........................
//!                    ^ the outage begins
//! ```

use std::collections::HashSet;
use std::time::{Duration, Instant};

use peer_history::{Checker, Op};

/// A healthy cluster nearly always has requests in progress, and faults are meant to hit those. So
/// an outage is unusual only if it exceeds this time plus twice that of the last success.
const ORDINARY_DELAY: Duration = Duration::from_millis(100);

/// The kind of request that an outage is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Requests {
    All,
    /// The requests that may change the state, such as writes.
    Changes,
    /// The requests that are no changes.
    Reads,
}

/// A part of the requests of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RequestGroup {
    pub(crate) requests: Requests,
    /// `None` stands for all clients.
    pub(crate) client: Option<usize>,
}

impl RequestGroup {
    pub(crate) fn of_all_clients(requests: Requests) -> Self {
        Self {
            requests,
            client: None,
        }
    }

    /// Returns the smallest group that has this operation.
    pub(super) fn of_operation<C: Checker>(operation: &Op<C>) -> Self {
        let requests = if C::changes(&operation.input, None) {
            Requests::Changes
        } else {
            Requests::Reads
        };
        Self {
            requests,
            client: Some(operation.client),
        }
    }

    /// Whether each request of `other` belongs to this group.
    pub(crate) fn includes(self, other: Self) -> bool {
        let has_kind = self.requests == Requests::All || self.requests == other.requests;
        let has_client = self.client.is_none() || self.client == other.client;
        has_kind && has_client
    }
}

/// A time, up to now, in which clients have made requests and none has succeeded.
#[derive(Debug)]
pub(crate) struct Outage {
    pub(crate) began: Instant,
    /// For how long after `began` the clients have gone on trying or waiting.
    pub(crate) tried_for: Duration,
    /// How long the last success before the outage took.
    last_latency: Duration,
    /// Describes the last request that failed, or else one that still waits.
    pub(crate) last_attempt: String,
}

impl Outage {
    /// Whether this is more than the ordinary wait for a reply, or an error that was not repeated.
    pub(crate) fn is_unusual(&self) -> bool {
        self.tried_for > ORDINARY_DELAY + 2 * self.last_latency
    }

    /// Leaves out the time before `since`.
    pub(super) fn counted_from(self, since: Instant) -> Self {
        let left_out = since.saturating_duration_since(self.began);
        Self {
            began: self.began + left_out,
            tried_for: self.tried_for.saturating_sub(left_out),
            ..self
        }
    }
}

/// Returns the outage of `group` at the end of `operations`, whose times count from `created_at`.
/// `dropped` has the beginnings of those that their clients have given up.
pub(super) fn find<'a, C: Checker>(
    operations: impl DoubleEndedIterator<Item = &'a Op<C>> + Clone,
    dropped: &HashSet<Duration>,
    group: RequestGroup,
    created_at: Instant,
    now: Instant,
) -> Option<Outage> {
    let is_selected =
        |operation: &Op<C>| group.includes(RequestGroup::of_operation::<C>(operation));
    let last_success = operations
        .clone()
        .filter(|operation| operation.is_ok() && is_selected(operation))
        .max_by_key(|operation| operation.end);
    let last_success_at = last_success.map_or(Duration::ZERO, |success| success.end);

    // The operations of the outage, from the latest to the earliest.
    let mut attempts = Vec::new();
    let mut tried_until = Duration::ZERO;
    let mut seen_clients = HashSet::new();
    for operation in operations.rev() {
        // A client that has begun another operation may have dropped this one.
        let is_clients_latest = seen_clients.insert(operation.client);
        if operation.is_ok() || !is_selected(operation) {
            continue;
        }

        let is_waiting =
            is_clients_latest && !operation.is_error() && !dropped.contains(&operation.begin);
        let end = if is_waiting {
            now.saturating_duration_since(created_at)
        } else {
            operation.end
        };
        if end > last_success_at {
            attempts.push(operation);
            tried_until = tried_until.max(end);
        }
    }

    let first_attempt = attempts.last()?;
    let last_error = attempts.iter().find(|attempt| attempt.is_error());
    let began = first_attempt.begin.max(last_success_at);
    Some(Outage {
        began: created_at + began,
        tried_for: tried_until.saturating_sub(began),
        last_latency: last_success.map_or(Duration::ZERO, |success| success.end - success.begin),
        last_attempt: peer_history::describe_in_full::<C>(last_error.unwrap_or(first_attempt)),
    })
}

#[cfg(test)]
mod tests {
    use peer_history::RegisterInput::{self, Read, Write};
    use peer_history::{Operation, Outcome, RegisterOutput, Registers};

    use super::*;

    type Numbers = Registers<u8>;

    fn waiting(client: usize, input: RegisterInput<u8>, begin_ms: u64) -> Op<Numbers> {
        Operation::begun(client, "x", input, Duration::from_millis(begin_ms))
    }

    fn failed(mut operation: Op<Numbers>, end_ms: u64) -> Op<Numbers> {
        operation.end = Duration::from_millis(end_ms);
        operation
    }

    fn succeeded(operation: Op<Numbers>, end_ms: u64) -> Op<Numbers> {
        let mut operation = failed(operation, end_ms);
        operation.outcome = Outcome::Ok(RegisterOutput::Done);
        operation
    }

    /// Returns when an unusual outage began, in milliseconds.
    fn unusual_since(operations: &[Op<Numbers>], requests: Requests, now_ms: u64) -> Option<u128> {
        let created_at = Instant::now();
        let now = created_at + Duration::from_millis(now_ms);
        let group = RequestGroup::of_all_clients(requests);
        let outage = find::<Numbers>(operations.iter(), &HashSet::new(), group, created_at, now)?;
        outage
            .is_unusual()
            .then(|| (outage.began - created_at).as_millis())
    }

    #[test]
    fn a_request_in_progress_is_unusual_only_if_it_takes_much_longer_than_the_last_success() {
        let operations = [succeeded(waiting(0, Read, 0), 300), waiting(0, Read, 400)];
        assert_eq!(unusual_since(&operations, Requests::All, 1000), None);
        assert_eq!(unusual_since(&operations, Requests::All, 1200), Some(400));
    }

    #[test]
    fn a_client_that_rests_has_no_outage() {
        let mut operations = vec![succeeded(waiting(0, Read, 0), 1)];
        assert_eq!(unusual_since(&operations, Requests::All, 60_000), None);

        operations.push(failed(waiting(0, Read, 10), 11));
        assert_eq!(unusual_since(&operations, Requests::All, 60_000), None);

        operations.push(failed(waiting(0, Read, 200), 201));
        assert_eq!(unusual_since(&operations, Requests::All, 60_000), Some(10));
    }

    #[test]
    fn the_success_of_any_client_ends_an_outage() {
        let operations = [
            failed(waiting(0, Read, 0), 900),
            waiting(1, Read, 10),
            succeeded(waiting(2, Read, 950), 951),
        ];
        assert_eq!(unusual_since(&operations, Requests::All, 1000), None);
        assert_eq!(unusual_since(&operations, Requests::All, 2000), Some(951));
    }

    #[test]
    fn successful_reads_do_not_end_an_outage_of_changes() {
        let operations = [
            succeeded(waiting(0, Write(1), 0), 1),
            waiting(0, Write(2), 10),
            succeeded(waiting(1, Read, 990), 991),
        ];
        assert_eq!(unusual_since(&operations, Requests::All, 1000), None);
        assert_eq!(
            unusual_since(&operations, Requests::Changes, 1000),
            Some(10)
        );
    }

    #[test]
    fn a_request_that_its_client_has_dropped_does_not_hang() {
        let operations = [
            waiting(0, Write(1), 10),
            succeeded(waiting(0, Read, 20), 21),
        ];
        assert_eq!(unusual_since(&operations, Requests::Changes, 60_000), None);
    }

    #[test]
    fn the_last_request_of_a_client_does_not_hang_once_it_is_dropped() {
        let operations = [
            succeeded(waiting(0, Write(1), 0), 5),
            waiting(0, Write(2), 10),
        ];
        let created_at = Instant::now();
        let now = created_at + Duration::from_secs(60);
        let is_unusual = |dropped: HashSet<Duration>| {
            let changes = RequestGroup::of_all_clients(Requests::Changes);
            find::<Numbers>(operations.iter(), &dropped, changes, created_at, now)
                .is_some_and(|outage| outage.is_unusual())
        };

        assert!(is_unusual(HashSet::new()));
        assert!(!is_unusual([operations[1].begin].into()));
    }
}
