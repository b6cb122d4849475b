//! The operations that a history and its clients share.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::mem::{self, Discriminant};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use peer_base::diag::violation_kind::ViolationKinds;
use peer_base::util::mutex::Mutex;
use peer_history::{CheckResult, Checker, Limits, Op, Operation, Outcome};
use peer_node::diag::error::Error;
use peer_runtime::facade::peers::{ComebackLimit, Obstacle};
use peer_runtime::facade::verdicts::{ErrorConsumers, Incidents, PendingWarning, WarningMessage};
use tokio::sync::watch;

use super::choices::Choices;
use super::keys;
use super::outage::{self, Outage, RequestGroup, Requests};
use super::retries::Retries;

const DEFAULT_LIMITS: Limits = Limits {
    time: Duration::from_secs(20),
    bytes: 512 << 20,
    is_cut_short: false,
    passed_over: ViolationKinds::NONE,
};

/// How a schedule changes the behaviour of the clients.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct ClientTiming {
    /// Up to half of the clients wait this long for a reply, if their time-out is shorter. The
    /// others give up as usual, and so keep the rest of the cluster busy.
    pub(crate) patience: Option<Duration>,
    /// The interval between the rounds of a client is divided by this number, which is not zero.
    pub(crate) pace: Option<u32>,
    /// A client skips its rest after up to this many errors in a row. See the module `retries`.
    pub(crate) retries: Option<u32>,
    /// After each change of the cluster, a client chooses the key of one of the last acknowledged
    /// writes this many times. See the module `last_writes`.
    pub(crate) returns: Option<u32>,
}

impl ClientTiming {
    /// Whether the clients react to the changes of the cluster: a role that has moved, or a node
    /// that has come back.
    pub(crate) fn is_busy(self) -> bool {
        self.retries.is_some() || self.returns.is_some()
    }
}

/// The variant of a request, and whether it may change the state. A history is vacuous if too few
/// requests of one such kind have succeeded.
type RequestKind<C> = (Discriminant<<C as Checker>::Input>, bool);

/// The scope that a history belongs to.
pub(crate) struct HistoryOwner {
    /// When the scope began.
    pub(crate) started_at: Instant,
    /// Counts the operations in progress, whose errors do not reach the test.
    pub(crate) error_consumers: Arc<ErrorConsumers>,
    pub(crate) incidents: Arc<Incidents>,
    /// Returns the seed for the random choices of this history's clients.
    pub(crate) seed: Box<dyn Fn() -> u64 + Send>,
    /// Ends all faults of the calling test.
    pub(crate) heal: fn(ComebackLimit) -> Healing,
    /// Finds what has kept the peers of the calling test from serving calls for this time.
    pub(crate) find_obstacles: fn(Duration) -> ObstacleSearch,
}

pub(crate) type Healing = Pin<Box<dyn Future<Output = Result<(), Error>> + Send>>;
pub(crate) type ObstacleSearch = Pin<Box<dyn Future<Output = Vec<Obstacle>> + Send>>;

/// The permission for one request to wait beyond its time-out.
pub(super) struct ExtendedWait {
    /// For how much longer the request may wait.
    pub(super) remaining: Duration,
    _counted: Arc<()>,
}

pub(super) struct OperationLog<C: Checker> {
    /// The times of the operations count from this moment.
    created_at: Instant,
    /// The time from the start of the test to `created_at`. Reports add this offset to the time of
    /// each operation, to match the test's timeline.
    pub(super) offset: Duration,
    /// The time of the last event.
    last_timestamp: Duration,
    pub(super) operations: Vec<Op<C>>,
    /// The indexes of the operations that their clients still wait for.
    running: BTreeSet<usize>,
    /// The beginnings of the operations that their clients have dropped without an outcome.
    dropped: HashSet<Duration>,
    /// The indexes of the unknown operations whose requests seem to have sent nothing.
    pub(super) seemingly_unsent: Vec<usize>,
    /// How many of the operations have succeeded.
    pub(super) successes: usize,
    /// The same count for the reads and for the changes of each client.
    successes_by_group: HashMap<RequestGroup, usize>,
    /// For each client, when its last successful operation began.
    last_successes: HashMap<usize, Duration>,
    pub(super) choices: Choices,
    /// The number of clients of `History::clients`. This weak reference can be upgraded only while
    /// they run.
    pub(super) workload: Weak<usize>,
    pub(super) client_timing: ClientTiming,
    pub(super) retries: Retries<RequestKind<C>>,
    /// Wakes the clients that rest until the cluster changes.
    pub(super) cluster_changes: watch::Sender<()>,
    /// Each [`ExtendedWait`] holds a clone, so the reference count says how many there are.
    extended_waits: Arc<()>,
    /// The options that were set or checked last. A bundle saves the history with them.
    pub(super) rules: C::Rules,
    /// The limits that were set last. They apply to the checks that the test itself does not call.
    pub(super) limits: Limits,
    /// The result of the last check.
    pub(super) checked: Option<CheckResult>,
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
    /// What the last check could not cover.
    coverage_gaps: Vec<PendingWarning>,
    /// The clients that have not recovered, by rank.
    silent: HashMap<usize, PendingWarning>,
    /// Present once requests have waited for each other.
    turns: Option<PendingWarning>,
}

pub(super) type SharedLog<C> = Arc<Mutex<OperationLog<C>>>;

impl<C: Checker> OperationLog<C> {
    pub(super) fn new(operations: Vec<Op<C>>, rules: C::Rules) -> Self {
        let last_end = operations.iter().map(|operation| operation.end).max();
        Self {
            created_at: Instant::now(),
            offset: Duration::ZERO,
            last_timestamp: last_end.unwrap_or_default(),
            operations,
            running: BTreeSet::new(),
            dropped: HashSet::new(),
            seemingly_unsent: Vec::new(),
            successes: 0,
            successes_by_group: HashMap::new(),
            last_successes: HashMap::new(),
            choices: Choices::new(C::SPANS_KEYS),
            workload: Weak::new(),
            client_timing: ClientTiming::default(),
            retries: Retries::new(),
            cluster_changes: watch::channel(()).0,
            extended_waits: Arc::default(),
            rules,
            limits: DEFAULT_LIMITS,
            checked: None,
            owner: None,
            warnings: Warnings::default(),
        }
    }

    pub(super) fn set_owner(&mut self, owner: HistoryOwner) {
        self.offset = self.created_at - owner.started_at;
        self.owner = Some(owner);
    }

    /// Returns the timestamp for a new event. Timestamps increase strictly, even with a coarse
    /// clock.
    fn next_timestamp(&mut self) -> Duration {
        let earliest = self.last_timestamp + Duration::from_nanos(1);
        self.last_timestamp = self.created_at.elapsed().max(earliest);
        self.last_timestamp
    }

    /// Returns `None` if the history has no owner that could get the warning.
    fn raise_warning(&self, message: WarningMessage) -> Option<PendingWarning> {
        let owner = self.owner.as_ref()?;
        Some(owner.incidents.raise_warning(message))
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
            self.warnings.unchecked = self.raise_warning(WarningMessage::UncheckedHistory {
                was_checked_before: self.checked.is_some(),
            });
        }

        let mut operation = Operation::begun(client, key, input, self.next_timestamp());
        operation.is_final = is_final;
        let index = self.operations.len();
        self.operations.push(operation);
        self.running.insert(index);
        index
    }

    pub(super) fn end(&mut self, index: usize, outcome: Outcome<C::Output>) {
        let end = self.next_timestamp();
        let operation = &mut self.operations[index];
        operation.end = end;
        operation.outcome = outcome;
        if self.client_timing.is_busy() {
            self.record_for_busy_clients(index);
        }

        let operation = &self.operations[index];
        if !operation.is_ok() {
            return;
        }

        self.successes += 1;
        let group = RequestGroup::of_operation::<C>(operation);
        *self.successes_by_group.entry(group).or_default() += 1;

        let last_success = self.last_successes.entry(operation.client).or_default();
        *last_success = operation.begin.max(*last_success);
        if let Some(warning) = self.warnings.silent.remove(&operation.client) {
            warning.withdraw();
        }
    }

    /// Records that the client no longer waits for this operation, which may have ended.
    pub(super) fn record_drop(&mut self, index: usize) {
        self.running.remove(&index);
        let operation = &self.operations[index];
        if !operation.is_ok() && !operation.is_error() {
            self.dropped.insert(operation.begin);
        }
    }

    /// Records what busy clients need to know of an operation that has ended.
    fn record_for_busy_clients(&mut self, index: usize) {
        let operation = &self.operations[index];
        let input = &operation.input;
        let kind = (mem::discriminant(input), C::changes(input, None));
        self.retries.record(kind, operation.is_ok());

        if operation.is_ok() && C::changes(input, operation.output()) {
            for key in C::written_keys(operation) {
                self.choices.last_writes.record_write(key);
            }
        }
    }

    /// Tells busy clients that a role has moved, or that a node has come back.
    pub(super) fn notify_cluster_changed(&mut self) {
        if self.client_timing.is_busy() {
            self.retries.renew();
            self.choices.last_writes.begin_returns();
            self.cluster_changes.send_replace(());
        }
    }

    /// Returns the next key of a client. `history_number` is a part of each key.
    pub(super) fn choose_key(&mut self, client: usize, history_number: usize) -> String {
        // Each key takes one number, so that the client's other numbers do not depend on when the
        // cluster changes.
        let die = self.random(client, keys::DIE_SIDES);
        let returns = self.client_timing.returns;
        if let Some(limit) = returns
            && let Some(key) = self.choices.last_writes.choose(client, limit)
        {
            return key;
        }

        let number = self.choices.keys.choose(self.successes, die);
        let key = format!("k{history_number}-{number}");
        if returns.is_some() {
            self.choices.last_writes.record_generated(&key);
        }
        key
    }

    /// Returns a random number below `count`, from the sequence of this client.
    pub(super) fn random(&mut self, client: usize, count: usize) -> usize {
        let seed = || self.owner.as_ref().map_or(0, |owner| (owner.seed)());
        self.choices.random(client, count, seed)
    }

    /// Lets a request wait longer, although it has exceeded its time-out. The schedule must give
    /// the clients a patience above `waited`. At most half of the clients may wait longer at once,
    /// counting this one.
    pub(super) fn extend_wait(&self, waited: Duration) -> Option<ExtendedWait> {
        let patience = self.client_timing.patience?;
        let client_count = *self.workload.upgrade()?;

        // Each `ExtendedWait` holds one reference, and the log holds one more.
        let other_extended_waits = Arc::strong_count(&self.extended_waits) - 1;
        if other_extended_waits >= client_count / 2 {
            return None;
        }
        // With a time-out of zero, `waited` would never reach the patience.
        if waited.is_zero() || waited >= patience {
            return None;
        }

        Some(ExtendedWait {
            remaining: patience - waited,
            _counted: Arc::clone(&self.extended_waits),
        })
    }

    /// Notes, only once, that requests have waited for each other because of this call.
    pub(super) fn note_turns(&mut self, call: String) {
        if self.warnings.turns.is_none() {
            self.warnings.turns = self.raise_warning(WarningMessage::RequestsTookTurns(call));
        }
    }

    /// Warns that the last check has not covered something. The next check withdraws that.
    pub(super) fn warn_of_gap(&mut self, gap: String) {
        let warning = self.raise_warning(WarningMessage::InHistory(gap));
        self.warnings.coverage_gaps.extend(warning);
    }

    pub(super) fn is_unchecked(&self) -> bool {
        self.warnings.unchecked.is_some()
    }

    /// Withdraws the warning about unchecked operations, because a check is about to cover all
    /// operations so far.
    pub(super) fn begin_check(&mut self) {
        if let Some(warning) = self.warnings.unchecked.take() {
            warning.withdraw();
        }
    }

    /// Stores the result of a check. Its warnings replace those of the previous check.
    pub(super) fn end_check(&mut self, checked: CheckResult) {
        for warning in self.warnings.coverage_gaps.drain(..) {
            warning.withdraw();
        }
        for gap in &checked.coverage_gaps {
            let message = if gap.is_note() {
                WarningMessage::HistoryNote(gap.to_string())
            } else {
                WarningMessage::InHistory(gap.to_string())
            };
            let warning = self.raise_warning(message);
            self.warnings.coverage_gaps.extend(warning);
        }

        self.checked = Some(checked);
    }

    /// Returns the current outage of the running workload, among the `requests` that began after
    /// `since`.
    pub(super) fn find_outage(&self, since: Instant, requests: Requests) -> Option<Outage> {
        if self.workload.strong_count() == 0 {
            return None;
        }

        outage::find::<C>(
            self.operations[self.count_begun_before(since)..].iter(),
            &self.dropped,
            RequestGroup::of_all_clients(requests),
            self.created_at,
            Instant::now(),
        )
    }

    /// Returns the current outage of a part of the running workload, counted from `since` at the
    /// earliest.
    pub(super) fn find_partial_outage(
        &self,
        since: Instant,
        group: RequestGroup,
    ) -> Option<Outage> {
        if self.workload.strong_count() == 0 {
            return None;
        }

        // A client that hangs in an earlier request has no later one. But if the schedule has made
        // the clients patient, it means them to wait for the replies that a fault has lost.
        let first = self.count_begun_before(since);
        let earlier_indexes = match self.client_timing.patience {
            Some(_) => 0..0,
            None => 0..first,
        };
        let still_running = self
            .running
            .range(earlier_indexes)
            .map(|&index| &self.operations[index]);

        // Without the filter, a later request of another kind would count as the end of a wait.
        let operations = still_running
            .chain(&self.operations[first..])
            .filter(|operation| group.includes(RequestGroup::of_operation::<C>(operation)));

        let now = Instant::now();
        let outage = outage::find::<C>(operations, &self.dropped, group, self.created_at, now)?;
        Some(outage.counted_from(since))
    }

    fn count_begun_before(&self, moment: Instant) -> usize {
        let moment = moment.saturating_duration_since(self.created_at);
        self.operations
            .partition_point(|operation| operation.begin < moment)
    }

    pub(super) fn count_successes(&self, group: RequestGroup) -> usize {
        self.successes_by_group
            .iter()
            .filter(|(part, _)| group.includes(**part))
            .map(|(_, count)| count)
            .sum()
    }

    /// Returns the clients of the running workload that have no successful operation that began
    /// after `since`.
    pub(super) fn silent_clients(&self, since: Instant) -> Vec<usize> {
        let since = since.saturating_duration_since(self.created_at);
        let is_silent = |client: &usize| {
            let last_success = self.last_successes.get(client);
            last_success.is_none_or(|began| *began < since)
        };

        let client_count = self.workload.upgrade().map_or(0, |count| *count);
        (0..client_count).filter(is_silent).collect()
    }

    /// Raises a warning for each of the silent clients, which `what` describes. It replaces an
    /// earlier one for that client, and the client's next success withdraws it.
    pub(super) fn warn_of_silent_clients(&mut self, since: Instant, what: &str) {
        for client in self.silent_clients(since) {
            let last_error = self
                .operations
                .iter()
                .rfind(|operation| operation.client == client && operation.is_error());
            let message = WarningMessage::SilentClient {
                client,
                what: what.to_owned(),
                last: last_error.map(peer_history::describe_in_full::<C>),
            };
            let Some(warning) = self.raise_warning(message) else {
                continue;
            };

            if let Some(earlier) = self.warnings.silent.insert(client, warning) {
                earlier.withdraw();
            }
        }
    }
}
