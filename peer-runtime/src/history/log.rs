//! The operations that a history and its clients share.

use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use peer_base::diag::span::Span;
use peer_base::util::mutex::Mutex;
use peer_history::Verdict;
use peer_history::file;
use peer_history::{Checker, Op};
use peer_history::{Operation, Outcome};

use crate::api::observation::Consumers;
use crate::diag::caveat::{Caveat, Caveats, Doubt};

/// The test or group that a history belongs to.
pub(crate) struct HistoryOwner {
    pub(crate) since: Instant,
    pub(crate) consumers: Arc<Consumers>,
    pub(crate) caveats: Arc<Caveats>,
}

pub(super) struct Log<C: Checker> {
    pub(super) since: Instant,
    /// The time from the start of the test to `since`. Reports add this offset to the time of each operation, to match
    /// the test's timeline.
    pub(super) offset: Duration,
    /// The time of the last event.
    latest: Duration,
    pub(super) operations: Vec<Op<C>>,
    pub(super) successes: usize,
    pub(super) last_unique: u64,
    /// Tells whether `History::clients` is running: this weak reference can be upgraded only during that call.
    pub(super) workload: Weak<()>,
    /// The last verdict, and its counterexample.
    pub(super) checked: Option<(Verdict, Vec<Span>)>,
    /// The test that owns the history. `None` outside a test, and for a loaded history.
    pub(super) owner: Option<HistoryOwner>,
    /// A pending warning for the test's report. It is present while some operations have not been checked.
    unchecked: Option<Caveat>,
}

pub(super) type SharedLog<C> = Arc<Mutex<Log<C>>>;

impl<C: Checker> Log<C> {
    pub(super) fn new(operations: Vec<Op<C>>) -> Self {
        Self {
            since: Instant::now(),
            offset: Duration::ZERO,
            latest: operations.iter().map(|operation| operation.end).max().unwrap_or_default(),
            operations,
            successes: 0,
            last_unique: 0,
            workload: Weak::new(),
            checked: None,
            owner: None,
            unchecked: None,
        }
    }

    /// Returns the timestamp for a new event. Timestamps increase strictly, even with a coarse clock.
    fn now(&mut self) -> Duration {
        self.latest = self.since.elapsed().max(self.latest + Duration::from_nanos(1));
        self.latest
    }

    /// Records the start of an operation, and returns the operation's index.
    pub(super) fn begin(&mut self, client: usize, key: &str, input: C::Input) -> usize {
        if let (None, Some(owner)) = (&self.unchecked, &self.owner) {
            let doubt = Doubt::UncheckedHistory { was_checked_before: self.checked.is_some() };
            self.unchecked = Some(owner.caveats.raise(doubt));
        }
        let (begin, outcome) = (self.now(), Outcome::Unknown(String::new()));
        self.operations.push(Operation { client, key: key.to_owned(), input, begin, end: begin, outcome });
        self.operations.len() - 1
    }

    /// Withdraws the warning about unchecked operations, because a check is about to cover all operations so far.
    pub(super) fn begin_check(&mut self) {
        self.unchecked.take().inspect(Caveat::withdraw);
    }

    pub(super) fn end(&mut self, index: usize, outcome: Outcome<C::Output>) {
        self.successes += usize::from(matches!(outcome, Outcome::Ok(_)));
        self.operations[index].end = self.now();
        self.operations[index].outcome = outcome;
    }
}

/// A type-erased history, for use by the nemesis and the bundle.
pub(crate) trait Recording: Send + Sync {
    /// Returns the number of successful operations, or `None` if `History::clients` is not running.
    fn progress(&self) -> Option<usize>;
    /// Describes the last operation that ended without success.
    fn last_error(&self) -> Option<String>;
    fn checked(&self) -> Option<(Verdict, Vec<Span>)>;
    fn saved(&self) -> io::Result<Vec<u8>>;
    /// Formats all operations, one per line.
    fn listing(&self) -> String;
}

impl<C: Checker> Recording for Mutex<Log<C>> {
    fn progress(&self) -> Option<usize> {
        let log = self.lock();
        log.workload.upgrade().map(|_| log.successes)
    }

    fn last_error(&self) -> Option<String> {
        let is_error = |operation: &&Op<C>| !operation.is_ok() && operation.end > operation.begin;
        self.lock().operations.iter().rfind(is_error).map(peer_history::in_full::<C>)
    }

    fn checked(&self) -> Option<(Verdict, Vec<Span>)> {
        self.lock().checked.clone()
    }

    fn saved(&self) -> io::Result<Vec<u8>> {
        file::encode::<C>(&self.lock().operations)
    }

    fn listing(&self) -> String {
        let log = self.lock();
        let line = |operation: &Op<C>| {
            let times = peer_history::times(operation.begin + log.offset, operation.end + log.offset);
            format!(
                "{times}  client {}  {:?}  {}\n",
                operation.client,
                operation.key,
                peer_history::in_full::<C>(operation)
            )
        };
        log.operations.iter().map(line).collect()
    }
}
