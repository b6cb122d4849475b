//! The operations that a history and its clients share.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_history::{Checked, Checker, Limits, Op, Operation, Outcome};
use peer_node::diag::error::Error;
use peer_runtime::verdicts::incidents::Incidents;
use peer_runtime::verdicts::observation::ErrorConsumers;
use peer_runtime::verdicts::pending_warning::{PendingWarning, WarningMessage};

use super::choices::Choices;

const LIMITS: Limits = Limits {
    time: Duration::from_secs(20),
    bytes: 512 << 20,
    is_cut_short: false,
};

/// How a schedule changes the behaviour of the clients.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Manner {
    /// Up to half of the clients wait this long for a reply, if their time-out is shorter. The
    /// others give up as usual, and so keep the rest of the cluster busy.
    pub(crate) patience: Option<Duration>,
    /// The interval between the rounds of a client is divided by this number, which is not zero.
    pub(crate) pace: Option<u32>,
}

/// The scope that a history belongs to.
pub(crate) struct HistoryOwner {
    pub(crate) since: Instant,
    pub(crate) consumers: Arc<ErrorConsumers>,
    pub(crate) incidents: Arc<Incidents>,
    /// Returns the seed for the random choices of this history's clients.
    pub(crate) seed: Box<dyn Fn() -> u64 + Send>,
    /// Ends all faults of the calling test.
    pub(crate) heal: fn() -> Healing,
}

pub(crate) type Healing = Pin<Box<dyn Future<Output = Result<(), Error>> + Send>>;

pub(super) struct OperationLog<C: Checker> {
    pub(super) since: Instant,
    /// The time from the start of the test to `since`. Reports add this offset to the time of each
    /// operation, to match the test's timeline.
    pub(super) offset: Duration,
    /// The time of the last event.
    latest: Duration,
    pub(super) operations: Vec<Op<C>>,
    pub(super) successes: usize,
    /// For each client, when its last successful operation began.
    last_successes: HashMap<usize, Duration>,
    pub(super) choices: Choices,
    /// The number of clients of `History::clients`. This weak reference can be upgraded only while
    /// they run.
    pub(super) workload: Weak<usize>,
    pub(super) manner: Manner,
    /// Each request that has outlasted its time-out holds a clone.
    patient: Arc<()>,
    /// The options that were set or checked last. A bundle saves the history with them.
    pub(super) rules: C::Rules,
    /// The limits that were set last. They apply to the checks that the test itself does not call.
    pub(super) limits: Limits,
    /// The result of the last check.
    pub(super) checked: Option<Checked>,
    /// The scope that owns the history. `None` on a thread without a scope, and for a loaded
    /// history.
    pub(super) owner: Option<HistoryOwner>,
    warnings: Warnings,
}

/// The pending warnings for the test's report.
#[derive(Default)]
struct Warnings {
    /// Present while some operations have not been checked.
    unchecked: Option<PendingWarning>,
    /// The doubts of the last check.
    of_check: Vec<PendingWarning>,
    /// The clients that have not recovered, by rank.
    silent: HashMap<usize, PendingWarning>,
}

pub(super) type SharedLog<C> = Arc<Mutex<OperationLog<C>>>;

impl<C: Checker> OperationLog<C> {
    pub(super) fn new(operations: Vec<Op<C>>, rules: C::Rules) -> Self {
        Self {
            since: Instant::now(),
            offset: Duration::ZERO,
            latest: operations
                .iter()
                .map(|operation| operation.end)
                .max()
                .unwrap_or_default(),
            operations,
            successes: 0,
            last_successes: HashMap::new(),
            choices: Choices::new(C::SPANS_KEYS),
            workload: Weak::new(),
            manner: Manner::default(),
            patient: Arc::default(),
            rules,
            limits: LIMITS,
            checked: None,
            owner: None,
            warnings: Warnings::default(),
        }
    }

    /// Returns the timestamp for a new event. Timestamps increase strictly, even with a coarse
    /// clock.
    fn now(&mut self) -> Duration {
        self.latest = self
            .since
            .elapsed()
            .max(self.latest + Duration::from_nanos(1));
        self.latest
    }

    fn raise(&self, doubt: WarningMessage) -> Option<PendingWarning> {
        self.owner
            .as_ref()
            .map(|owner| owner.incidents.raise_warning(doubt))
    }

    /// Records the start of an operation, and returns the operation's index.
    pub(super) fn begin(
        &mut self,
        client: usize,
        key: &str,
        input: C::Input,
        is_final: bool,
    ) -> usize {
        if self.warnings.unchecked.is_none() {
            self.warnings.unchecked = self.raise(WarningMessage::UncheckedHistory {
                was_checked_before: self.checked.is_some(),
            });
        }
        let mut operation = Operation::begun(client, key, input, self.now());
        operation.is_final = is_final;
        self.operations.push(operation);
        self.operations.len() - 1
    }

    pub(super) fn end(&mut self, index: usize, outcome: Outcome<C::Output>) {
        let end = self.now();
        let operation = &mut self.operations[index];
        (operation.end, operation.outcome) = (end, outcome);
        if operation.is_ok() {
            self.successes += 1;
            let last = self.last_successes.entry(operation.client).or_default();
            *last = operation.begin.max(*last);
            self.warnings
                .silent
                .remove(&operation.client)
                .inspect(PendingWarning::withdraw);
        }
    }

    /// Returns a random number below `count`, from the sequence of this client.
    pub(super) fn random(&mut self, client: usize, count: usize) -> usize {
        self.choices.random(client, count, || {
            self.owner.as_ref().map_or(0, |owner| (owner.seed)())
        })
    }

    /// Returns for how much longer a request may wait, although it has exceeded its time-out. It
    /// must hold the `Arc` meanwhile.
    pub(super) fn patience_after(&self, waited: Duration) -> Option<(Duration, Arc<()>)> {
        let (limit, has_room) = (
            self.manner.patience?,
            Arc::strong_count(&self.patient) <= *self.workload.upgrade()? / 2,
        );
        (has_room && !waited.is_zero() && waited < limit)
            .then(|| (limit - waited, Arc::clone(&self.patient)))
    }

    pub(super) fn is_unchecked(&self) -> bool {
        self.warnings.unchecked.is_some()
    }

    /// Withdraws the warning about unchecked operations, because a check is about to cover all
    /// operations so far.
    pub(super) fn begin_check(&mut self) {
        self.warnings
            .unchecked
            .take()
            .inspect(PendingWarning::withdraw);
    }

    pub(super) fn end_check(&mut self, checked: Checked) {
        self.warnings
            .of_check
            .iter()
            .for_each(PendingWarning::withdraw);
        let doubts = checked
            .coverage_gaps
            .iter()
            .map(|doubt| WarningMessage::InHistory(doubt.to_string()));
        self.warnings.of_check = doubts.filter_map(|doubt| self.raise(doubt)).collect();
        self.checked = Some(checked);
    }

    /// Returns the clients of the running workload that have no successful operation that began
    /// after `since`.
    pub(super) fn silent_clients(&self, since: Instant) -> Vec<usize> {
        let since = since.saturating_duration_since(self.since);
        let all = 0..self.workload.upgrade().map_or(0, |count| *count);
        all.filter(|client| {
            self.last_successes
                .get(client)
                .is_none_or(|last| *last < since)
        })
        .collect()
    }

    /// Raises a warning for each of the silent clients, which `what` describes. A client's next
    /// success withdraws it.
    pub(super) fn doubt_silent_clients(&mut self, since: Instant, what: &str) {
        for client in self.silent_clients(since) {
            let last = self
                .operations
                .iter()
                .rfind(|operation| operation.client == client && operation.is_error());
            let doubt = WarningMessage::SilentClient {
                client,
                what: what.to_owned(),
                last: last.map(peer_history::in_full::<C>),
            };
            let replaced = self
                .raise(doubt)
                .and_then(|caveat| self.warnings.silent.insert(client, caveat));
            replaced.inspect(PendingWarning::withdraw);
        }
    }
}
