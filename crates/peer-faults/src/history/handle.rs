//! The `History` type, which configures, checks and saves the operations that clients recorded.

use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, fs, io};

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_history::{
    Checker, Counterexample, Isolation, Limits, Lists, Log, Op, Operation, Verdict, file,
};
use peer_node::diag::failure::{Failure, Result};
use tokio::sync::oneshot;

use super::any_history::{self, AnyHistory};
use super::client::Client;
use super::log::{HistoryOwner, OperationLog, SharedLog};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);
const DEFAULT_INTERVAL: Duration = Duration::from_millis(10);
const DEFAULT_RECOVERY: Duration = Duration::from_secs(30);

/// A callback that receives each new history, on the thread that creates the history. It returns
/// the test that the thread belongs to.
type Observer = fn(Arc<dyn AnyHistory>) -> Option<HistoryOwner>;

static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// Installs the observer of new histories. Only the first call has an effect.
pub(crate) fn install_observer(observer: Observer) {
    OBSERVER.get_or_init(|| observer);
}

/// The operations of concurrent clients, with their times and outcomes. Clones share the
/// operations.
///
/// Needs the feature `faults`.
///
/// If a test passes without a [`check`](Self::check) of all recorded operations, the test prints a
/// warning.
///
/// If the test fails, its bundle contains the history as `history.txt`, and as `history.bin` for
/// use with [`load`](Self::load). If it fails before its check, for example at its time limit, the
/// history is checked for up to 5 s, and the report says if it is invalid. In that check, only the
/// reads of [`finally`](Self::finally) must have all elements of a set or a log.
///
/// ```no_run
/// # use peer::{history::{History, Registers}, nemesis::Nemesis, prelude::*};
/// # async fn get(node: &Peer, key: &str) -> std::io::Result<Option<u64>> { Ok(None) }
/// # async fn put(node: &Peer, key: &str, value: u64) -> std::io::Result<()> { Ok(()) }
/// # async fn test(nodes: Nodes) -> peer::Result {
/// let history = History::<Registers<u64>>::new().timeout(Duration::from_millis(500));
/// let workload = history.clients(nodes.len(), async |client| {
///     let node = &nodes[client.rank()];
///     let key = client.key();
///     let value = client.unique();
///     client.read(&key, get(node, &key)).await;
///     client.write(&key, value, put(node, &key, value)).await;
/// });
/// Nemesis::new(&nodes)
///     .run(Duration::from_secs(20), workload)
///     .await?;
/// history.check().await
/// # }
/// ```
#[must_use]
pub struct History<C: Checker> {
    pub(super) log: SharedLog<C>,
    /// The number of this history, unique in this process.
    number: usize,
    pub(super) timeout: Duration,
    pub(super) interval: Duration,
    pub(super) recovery: Duration,
    rules: C::Rules,
    limits: Limits,
}

impl<C: Checker> History<C> {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self::from_operations(Vec::new(), C::Rules::default())
    }

    pub(crate) fn from_operations(operations: Vec<Op<C>>, rules: C::Rules) -> Self {
        static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(0);

        let is_new = operations.is_empty();
        let log = Arc::new(Mutex::new(OperationLog::new(operations, rules)));

        // The observer receives a loaded history too, but only a new one gets an owner.
        if let Some(observer) = OBSERVER.get() {
            let owner = observer(log.clone());
            if is_new && let Some(owner) = owner {
                log.lock().set_owner(owner);
            }
        }

        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let limits = log.lock().limits;
        Self {
            log,
            number,
            timeout: DEFAULT_TIMEOUT,
            interval: DEFAULT_INTERVAL,
            recovery: DEFAULT_RECOVERY,
            rules,
            limits,
        }
    }

    fn with_rules(self, rules: C::Rules) -> Self {
        self.log.lock().rules = rules;
        Self { rules, ..self }
    }

    /// Sets how long a client waits for a reply. The default is 1 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how long each of the [`clients`](Self::clients) pauses between two rounds. The default
    /// is 10 ms. After an error, the pause is at least 100 ms. Some rounds of a
    /// [campaign](crate::nemesis::Nemesis#campaigns) shorten both pauses.
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Sets how long [`finally`](Self::finally) tries to read a key through one client. The default
    /// is 30 s. `PEER_TIMETRAP_FACTOR` multiplies the limit.
    pub fn recovery(self, recovery: Duration) -> Self {
        Self { recovery, ..self }
    }

    /// Sets after how many successful operations [`Client::key`] replaces its oldest key with a new
    /// one. The default is 60, and 20 for [`Lists`]. A low number tests the creation of keys, and
    /// keeps lists short.
    ///
    /// # Panics
    /// If `count` is 0.
    #[track_caller]
    pub fn successes_per_key(self, count: usize) -> Self {
        assert!(count > 0, "`successes_per_key` must be at least 1");
        self.log.lock().choices.keys.successes_per_key = count;
        self
    }

    /// Sets how long a check may search. The default is 20 s. `PEER_TIMETRAP_FACTOR` multiplies the
    /// limit.
    ///
    /// The search for linearizability can take exponential time in the number of concurrent
    /// operations on one key. If a check ends as [`Undecided`](Verdict::Undecided), more keys or
    /// fewer clients therefore help more than a longer limit.
    pub fn time_limit(mut self, limit: Duration) -> Self {
        self.limits.time = limit;
        self.log.lock().limits = self.limits;
        self
    }

    /// Sets the approximate memory limit of the search, in bytes, not counting the operations
    /// themselves. The default is 512 MiB. For [`Lists`], that is enough for about 1.3 million
    /// transactions and steps, counted together.
    pub fn memory_limit(mut self, bytes: usize) -> Self {
        self.limits.bytes = bytes;
        self.log.lock().limits = self.limits;
        self
    }

    /// Returns a client for use in your own task or thread. Reports identify the client by its
    /// `rank`.
    ///
    /// For async requests, use [`clients`](Self::clients), whose progress a nemesis waits for. This
    /// method is for blocking clients, and for a fixed sequence of operations.
    pub fn client(&self, rank: usize) -> Client<C> {
        Client::new(Arc::clone(&self.log), self.number, rank, self.timeout)
    }

    /// Checks the operations recorded so far. The check runs on another thread.
    ///
    /// Each key is checked on its own, except by [`Lists`].
    ///
    /// # Errors
    /// Fails if the [`Verdict`] is not `Valid`. The error contains the verdict's explanation.
    #[track_caller]
    pub fn check(&self) -> impl Future<Output = Result> + Send + use<C> {
        let history = self.clone();
        let caller = Location::caller();
        async move {
            let (sender, receiver) = oneshot::channel();
            threads::spawn("peer-check", move || {
                let verdict = catch_unwind(AssertUnwindSafe(|| history.verdict()));
                // The test may have timed out, and dropped the receiver.
                let _ = sender.send(verdict);
            })?;

            // If the user's model has panicked, the test panics in the same way.
            let verdict = receiver.await?.unwrap_or_else(|panic| resume_unwind(panic));
            match verdict.into_problem() {
                Some(why) => Err(Failure::from(why).located(caller)),
                None => Ok(()),
            }
        }
    }

    /// Checks the operations recorded so far, on the calling thread.
    ///
    /// A test that expects a valid history awaits [`check`](Self::check) instead. Use this method
    /// to assert that a known bug is still there.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let limits = Limits {
            time: any_history::scale_limit(self.limits.time),
            ..self.limits
        };
        any_history::check(&self.log, self.rules, limits)
    }

    /// Checks the operations recorded so far with your own `rules` instead of those of `C`, on the
    /// calling thread. The operations are sorted by start time. See [`Counterexample`] for an
    /// example.
    ///
    /// # Errors
    /// Fails if `rules` returns a counterexample, or if the history is
    /// [`Vacuous`](Verdict::Vacuous).
    #[track_caller]
    pub fn check_with(
        &self,
        rules: impl FnOnce(&[Operation<C::Input, C::Output>]) -> Result<(), Counterexample>,
    ) -> Result {
        self.log.lock().begin_check();
        let operations = self.operations();
        let offset = self.log.lock().offset;

        let checked = peer_history::decide_with::<C>(&operations, rules(&operations), offset);
        let problem = checked.verdict.clone().into_problem();
        self.log.lock().end_check(checked);

        match problem {
            Some(why) => Err(Failure::from(why).located(Location::caller())),
            None => Ok(()),
        }
    }

    /// Returns a copy of the operations recorded so far, sorted by start time.
    pub fn operations(&self) -> Vec<Operation<C::Input, C::Output>> {
        self.log.lock().operations.clone()
    }

    /// Writes the operations to a file, which later releases can also load.
    ///
    /// # Errors
    /// The file cannot be written, or a value cannot be serialized.
    pub fn save(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let bytes = file::encode::<C>(&self.log.lock().operations, self.rules);
        bytes
            .and_then(|bytes| fs::write(&path, bytes))
            .map_err(|error| file_error("save", path.as_ref(), &error))
    }

    /// Reads a saved history, to check it again.
    ///
    /// # Errors
    /// The file cannot be read, is damaged, or has the operations of another checker.
    pub fn load(path: impl AsRef<Path>) -> io::Result<Self> {
        let (operations, rules) = fs::read(&path)
            .and_then(|bytes| file::decode::<C>(&bytes))
            .map_err(|error| file_error("load", path.as_ref(), &error))?;
        Ok(Self::from_operations(operations, rules))
    }
}

impl History<Lists> {
    /// Sets the isolation level that the transactions must meet. The default is
    /// [`Isolation::Serializable`]. The level is saved with the history. To check the same
    /// operations at another level, call this method on a clone.
    pub fn isolation(self, isolation: Isolation) -> Self {
        self.with_rules(isolation)
    }
}

impl<V> History<Log<V>>
where
    Log<V>: Checker<Rules = bool>,
{
    /// Allows a record to be in the log several times, as it may be with at-least-once delivery.
    /// This option is saved with the history.
    pub fn allow_duplicates(self) -> Self {
        self.with_rules(true)
    }
}

fn file_error(verb: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("cannot {verb} the history `{}`: {error}", path.display()),
    )
}

impl<C: Checker> Default for History<C> {
    fn default() -> Self {
        Self::new()
    }
}

impl<C: Checker> Clone for History<C> {
    fn clone(&self) -> Self {
        Self {
            log: Arc::clone(&self.log),
            ..*self
        }
    }
}

impl<C: Checker> fmt::Debug for History<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("History")
            .field("operations", &self.log.lock().operations.len())
            .finish_non_exhaustive()
    }
}
