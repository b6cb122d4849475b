//! What the nemesis and the bundle need of a history, without the types of its operations.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::history_evidence::WorkloadPeriod;
use peer_base::diag::violation_kind::ViolationKinds;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, setting, threads};
use peer_history::{CheckResult, Checker, Limits, Op, Verdict, file};
use tokio::sync::oneshot;

use super::log::{ClientTiming, OperationLog};
use super::outage::{Outage, RequestGroup, Requests};
use super::unsent;

/// The time limit for the check of a history whose test has already failed.
const LATE_CHECK_LIMIT: Duration = Duration::from_secs(5);

/// Counts the operations that try to change the state, such as writes, by their outcome.
#[derive(Clone, Copy, Default)]
pub(crate) struct ChangeCounts {
    pub(crate) accepted: usize,
    pub(crate) failed: usize,
    pub(crate) running: usize,
}

/// A history, independent of its checker.
pub(crate) trait AnyHistory: Send + Sync {
    /// Returns how many operations have begun.
    fn operation_count(&self) -> usize;

    /// Counts the changes among the operations after the first `skipped` ones.
    fn count_changes(&self, skipped: usize) -> ChangeCounts;

    /// Returns the number of successful operations, or `None` if `History::clients` is not running.
    fn workload_successes(&self) -> Option<usize>;

    /// Describes the last operation that ended without success.
    fn last_error(&self) -> Option<String>;

    /// Returns the current outage among the `requests` that began after `since`. Clients that have
    /// stopped have none.
    fn find_outage(&self, since: Instant, requests: Requests) -> Option<Outage>;

    /// Returns the current outage of a part of the running workload, counted from `since` at the
    /// earliest. Unlike `find_outage`, this includes the requests that have waited since before.
    fn find_partial_outage(&self, since: Instant, group: RequestGroup) -> Option<Outage>;

    /// Returns the number of clients, or `None` if `History::clients` is not running.
    fn client_count(&self) -> Option<usize>;

    /// Counts the operations of `group` that have succeeded.
    fn count_successes(&self, group: RequestGroup) -> usize;

    /// Makes `Client::key` revisit the old keys.
    fn revisit_old_keys(&self);

    /// Tells busy clients that a role has moved, or that a node has come back.
    fn notify_cluster_changed(&self);

    /// Changes the behaviour of the clients as a schedule says.
    fn set_client_timing(&self, timing: ClientTiming);

    /// Counts the operations that have failed, after the first `skipped` ones.
    fn count_errors(&self, skipped: usize) -> usize;

    /// Returns the clients of the running workload that have no successful operation that began
    /// after `since`.
    fn silent_clients(&self, since: Instant) -> Vec<usize>;

    /// Raises a warning for each silent client. `after` says what happened at `since`.
    fn warn_of_silent_clients(&self, since: Instant, after: &str);

    /// Makes the checks prefer any other kind of violation to these.
    fn pass_over(&self, kinds: ViolationKinds);

    /// Whether the history has operations that no check has covered.
    fn is_unchecked(&self) -> bool;

    /// Checks the history of a run that has failed, on the calling thread. Returns the explanation
    /// if it is invalid.
    fn check_late(&self) -> Option<String>;

    /// Returns the result of the last check.
    fn checked(&self) -> Option<CheckResult>;

    /// Encodes the history in the format of `History::save`.
    fn encode(&self) -> io::Result<Vec<u8>>;

    /// Formats all operations, one per line.
    fn listing(&self) -> String;

    /// Summarizes the operations for the timeline of a bundle.
    fn periods(&self) -> Vec<WorkloadPeriod>;
}

/// Checks the history of a run that has failed, and returns the explanation if it is invalid. The
/// check runs on another thread and has a deadline, because the user's model may panic or hang.
pub(crate) async fn find_violation(history: Arc<dyn AnyHistory>) -> Option<String> {
    let (sender, receiver) = oneshot::channel();
    let check = move || {
        let violation = history.check_late();
        // The receiver is gone if the check took too long, or if the test has timed out.
        let _ = sender.send(violation);
    };
    threads::spawn("peer-check", check).ok()?;

    // The check normally ends at its own limit, well before this deadline.
    let deadline = Deadline::after(LATE_CHECK_LIMIT * 2);
    let received = io_thread::within(deadline, receiver).await?;
    received.ok().flatten()
}

/// Checks the operations recorded so far, and keeps the result for the report.
pub(super) fn check<C: Checker>(
    log: &Mutex<OperationLog<C>>,
    rules: C::Rules,
    limits: Limits,
) -> Verdict {
    // Search a copy of the operations, to avoid holding the lock. If the test times out during the
    // search, the test's report needs that lock.
    let (operations, seemingly_unsent, offset) = {
        let mut log = log.lock();
        log.begin_check();
        log.rules = rules;
        (
            log.operations.clone(),
            log.seemingly_unsent.clone(),
            log.offset,
        )
    };

    let decide =
        |operations: &[Op<C>]| peer_history::decide::<C>(operations, rules, limits, offset);
    let checked = decide(&operations);
    let verdict = checked.verdict.clone();
    log.lock().end_check(checked);

    if verdict == Verdict::Valid
        && let Some(excuse) = unsent::find_excuse::<C>(operations, &seemingly_unsent, decide)
    {
        log.lock().warn_of_gap(excuse);
    }
    verdict
}

/// Applies `PEER_TIMETRAP_FACTOR` to a time limit.
pub(super) fn scale_limit(limit: Duration) -> Duration {
    // The harness reports an invalid value.
    setting::scale_limit(limit).unwrap_or(limit)
}

impl<C: Checker> AnyHistory for Mutex<OperationLog<C>> {
    fn operation_count(&self) -> usize {
        self.lock().operations.len()
    }

    fn count_changes(&self, skipped: usize) -> ChangeCounts {
        let log = self.lock();
        let mut changes = ChangeCounts::default();
        for operation in &log.operations[skipped..] {
            if !C::changes(&operation.input, operation.output()) {
                continue;
            }

            if operation.is_ok() {
                changes.accepted += 1;
            } else if operation.is_error() {
                changes.failed += 1;
            } else {
                changes.running += 1;
            }
        }
        changes
    }

    fn workload_successes(&self) -> Option<usize> {
        let log = self.lock();
        let is_workload_running = log.workload.strong_count() > 0;
        is_workload_running.then_some(log.successes)
    }

    fn last_error(&self) -> Option<String> {
        self.lock()
            .operations
            .iter()
            .rfind(|operation| operation.is_error())
            .map(peer_history::describe_in_full::<C>)
    }

    fn find_outage(&self, since: Instant, requests: Requests) -> Option<Outage> {
        self.lock().find_outage(since, requests)
    }

    fn find_partial_outage(&self, since: Instant, group: RequestGroup) -> Option<Outage> {
        self.lock().find_partial_outage(since, group)
    }

    fn client_count(&self) -> Option<usize> {
        self.lock().workload.upgrade().map(|count| *count)
    }

    fn count_successes(&self, group: RequestGroup) -> usize {
        self.lock().count_successes(group)
    }

    fn set_client_timing(&self, timing: ClientTiming) {
        self.lock().client_timing = timing;
    }

    fn count_errors(&self, skipped: usize) -> usize {
        self.lock().operations[skipped..]
            .iter()
            .filter(|operation| operation.is_error())
            .count()
    }

    fn revisit_old_keys(&self) {
        let log = &mut *self.lock();
        log.choices.keys.revisit(log.successes);
    }

    fn notify_cluster_changed(&self) {
        self.lock().notify_cluster_changed();
    }

    fn silent_clients(&self, since: Instant) -> Vec<usize> {
        self.lock().silent_clients(since)
    }

    fn warn_of_silent_clients(&self, since: Instant, after: &str) {
        let what = format!("never recovered: none of its operations succeeded after {after}");
        self.lock().warn_of_silent_clients(since, &what);
    }

    fn pass_over(&self, kinds: ViolationKinds) {
        self.lock().limits.passed_over = kinds;
    }

    fn is_unchecked(&self) -> bool {
        self.lock().is_unchecked()
    }

    fn check_late(&self) -> Option<String> {
        let log = self.lock();
        let rules = log.rules;
        let limits = Limits {
            time: log.limits.time.min(LATE_CHECK_LIMIT),
            is_cut_short: true,
            ..log.limits
        };
        drop(log);

        match check(self, rules, limits) {
            Verdict::Invalid(why) => Some(why),
            _ => None,
        }
    }

    fn checked(&self) -> Option<CheckResult> {
        self.lock().checked.clone()
    }

    fn encode(&self) -> io::Result<Vec<u8>> {
        let log = self.lock();
        file::encode::<C>(&log.operations, log.rules)
    }

    fn listing(&self) -> String {
        let log = self.lock();
        log.operations
            .iter()
            .map(|operation| format_line::<C>(operation, log.offset))
            .collect()
    }

    fn periods(&self) -> Vec<WorkloadPeriod> {
        let log = self.lock();
        peer_history::periods(&log.operations, log.offset)
    }
}

/// Formats an operation as a line of `history.txt`. `offset` is added to its times.
fn format_line<C: Checker>(operation: &Op<C>, offset: Duration) -> String {
    let times = peer_history::format_times(operation.begin + offset, operation.end + offset);
    let client = operation.client;
    // A transaction has no key of its own.
    let key = if C::SPANS_KEYS {
        String::new()
    } else {
        format!("{:?}  ", operation.key)
    };
    let description = peer_history::describe_in_full::<C>(operation);
    let phase = if operation.is_final { "  (final)" } else { "" };

    format!("{times}  client {client}  {key}{description}{phase}\n")
}
