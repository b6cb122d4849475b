//! The `History` type, which runs clients and checks the operations that they recorded.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;
use std::{fmt, fs, io};

use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, setting, threads};
use peer_history::file;
use peer_history::{self, Limits, Verdict};
use peer_history::{Checker, Op};
use peer_node::diag::failure::{Failure, Result};
use tokio::sync::oneshot;

use super::client::Client;
use super::log::{HistoryOwner, Log, Recording, SharedLog};
use crate::api::observation::Poller;

const TIMEOUT: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(10);
/// The minimum pause of a client after an error. Without this pause, a node that refuses connections would flood the
/// history with failed operations.
const AFTER_ERROR: Duration = Duration::from_millis(100);
const LIMITS: Limits = Limits { time: Duration::from_secs(20), bytes: 512 << 20 };

/// A callback that receives each new history, on the thread that creates the history. It returns the test that the
/// thread belongs to.
type Observer = fn(Arc<dyn Recording>) -> Option<HistoryOwner>;

static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// Installs the observer of new histories. Only the first call has an effect.
pub(crate) fn observe(observer: Observer) {
    OBSERVER.get_or_init(|| observer);
}

/// The operations of concurrent clients, with their times and outcomes. Clones share the operations.
///
/// Needs the feature `faults`.
///
/// If a test passes without a [`check`](Self::check) of all recorded operations, the test prints a warning.
///
/// If the test fails, its bundle contains the history as `history.txt`, and as `history.bin` for use with
/// [`load`](Self::load).
///
/// ```no_run
/// # use peer::{history::{History, Registers}, nemesis::Nemesis, prelude::*};
/// # async fn get(node: &Peer, key: &str) -> std::io::Result<Option<u64>> { Ok(None) }
/// # async fn put(node: &Peer, key: &str, value: u64) -> std::io::Result<()> { Ok(()) }
/// # async fn test(nodes: Nodes) -> peer::Result {
/// let history = History::<Registers<u64>>::new().timeout(Duration::from_millis(500));
/// let workload = history.clients(nodes.len(), async |client| {
///     let (node, key, value) = (&nodes[client.rank()], client.key(), client.unique());
///     client.read(&key, get(node, &key)).await;
///     client.write(&key, value, put(node, &key, value)).await;
/// });
/// Nemesis::new(&nodes).run(Duration::from_secs(20), workload).await?;
/// history.check().await
/// # }
/// ```
#[must_use]
pub struct History<C: Checker> {
    log: SharedLog<C>,
    number: usize,
    timeout: Duration,
    interval: Duration,
    limits: Limits,
}

impl<C: Checker> History<C> {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self::of(Vec::new())
    }

    pub(crate) fn of(operations: Vec<Op<C>>) -> Self {
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        let is_new = operations.is_empty();
        let log = Arc::new(Mutex::new(Log::new(operations)));
        if let Some(owner) = OBSERVER.get().and_then(|observer| observer(log.clone())).filter(|_| is_new) {
            let mut log = log.lock();
            log.offset = log.since - owner.since;
            log.owner = Some(owner);
        }
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        Self { log, number, timeout: TIMEOUT, interval: INTERVAL, limits: LIMITS }
    }

    /// Sets how long a client waits for a reply. The default is 1 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how long each of the [`clients`](Self::clients) pauses between two rounds. The default is 10 ms. After an
    /// error, the pause is at least 100 ms.
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Sets how long a check may search. The default is 20 s. `PEER_TIMETRAP_FACTOR` multiplies the limit.
    pub fn time_limit(mut self, limit: Duration) -> Self {
        self.limits.time = limit;
        self
    }

    /// Sets the approximate memory limit of the search, in bytes, not counting the operations themselves. The default
    /// is 512 MiB.
    pub fn memory_limit(mut self, bytes: usize) -> Self {
        self.limits.bytes = bytes;
        self
    }

    /// Returns a client for use in your own task or thread. Reports identify the client by its `rank`.
    pub fn client(&self, rank: usize) -> Client<C> {
        Client::new(Arc::clone(&self.log), self.number, rank, self.timeout)
    }

    /// Runs `count` concurrent clients, each of which repeats `round`. The future never completes: it is the workload
    /// for [`Nemesis::run`](crate::nemesis::Nemesis::run). All clients share one task, so `round` must not block.
    pub async fn clients(&self, count: usize, round: impl AsyncFn(Client<C>)) -> Result {
        let running = Arc::new(());
        self.log.lock().workload = Arc::downgrade(&running);
        let mut all: Vec<_> = (0..count).map(|rank| Box::pin(self.repeat(self.client(rank), &round))).collect();
        let poll_all = poll_fn(|cx| {
            all.retain_mut(|client| client.as_mut().poll(cx).is_pending());
            Poll::Pending
        });
        // An error that `round` receives never reaches the test, so it must not count as the test having noticed a
        // crash. `Poller::Library` marks the clients as polled by this library, not by the test's body.
        Poller::Library.runs(poll_all).await
    }

    async fn repeat(&self, client: Client<C>, round: &impl AsyncFn(Client<C>)) {
        loop {
            round(client.clone()).await;
            io_thread::sleep(if client.take_error() { self.interval.max(AFTER_ERROR) } else { self.interval }).await;
        }
    }

    /// Checks the operations recorded so far. The check runs on another thread.
    ///
    /// # Errors
    /// Fails if the [`Verdict`] is not `Valid`. The error contains the verdict's explanation.
    #[track_caller]
    pub fn check(&self) -> impl Future<Output = Result> + Send + use<C> {
        let (history, caller) = (self.clone(), Location::caller());
        async move {
            let (sender, verdict) = oneshot::channel();
            // The test may have timed out, and dropped the receiver.
            threads::spawn("peer-check", move || {
                drop(sender.send(catch_unwind(AssertUnwindSafe(|| history.verdict()))))
            })?;
            let verdict = verdict.await?.unwrap_or_else(|panic| resume_unwind(panic));
            verdict.into_problem().map_or(Ok(()), |why| Err(Failure::from(why).located(caller)))
        }
    }

    /// Checks the operations recorded so far, on the calling thread.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        // Search a copy of the operations, to avoid holding the lock. If the test times out during the search, the
        // test's report needs that lock.
        let (operations, offset) = {
            let mut log = self.log.lock();
            log.begin_check();
            (log.operations.clone(), log.offset)
        };
        let checked = peer_history::decide::<C>(&operations, scaled(self.limits), offset);
        self.log.lock().checked.insert(checked).0.clone()
    }

    /// Writes the operations to a file, which later releases can also load.
    ///
    /// # Errors
    /// The file cannot be written, or a value cannot be serialized.
    pub fn save(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.log.saved().and_then(|bytes| fs::write(&path, bytes)).map_err(|error| named("save", path.as_ref(), &error))
    }

    /// Reads a saved history, to check it again.
    ///
    /// # Errors
    /// The file cannot be read, is damaged, or has the operations of another checker.
    pub fn load(path: impl AsRef<Path>) -> io::Result<Self> {
        let operations = fs::read(&path).and_then(|bytes| file::decode::<C>(&bytes));
        operations.map(Self::of).map_err(|error| named("load", path.as_ref(), &error))
    }
}

fn scaled(limits: Limits) -> Limits {
    // The harness reports an invalid value.
    Limits { time: setting::scaled(limits.time).unwrap_or(limits.time), ..limits }
}

fn named(verb: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {verb} the history `{}`: {error}", path.display()))
}

impl<C: Checker> Default for History<C> {
    fn default() -> Self {
        Self::new()
    }
}

impl<C: Checker> Clone for History<C> {
    fn clone(&self) -> Self {
        Self { log: Arc::clone(&self.log), ..*self }
    }
}

impl<C: Checker> fmt::Debug for History<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("History").field("operations", &self.log.lock().operations.len()).finish_non_exhaustive()
    }
}
