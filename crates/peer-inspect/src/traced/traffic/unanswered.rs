//! Watches the connections of this process for requests that hang.
//!
//! hyper drops a request's handler when the client gives up. By the time the test fails, the
//! handler is therefore gone. To preserve it, this module takes snapshots of the nodes while the
//! request is still unanswered. The snapshots are read only if the test fails.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, setting, threads};

use super::connections::{Connections, Tracked};
use super::exchange::Status;
use super::snapshots::{Past, RequestSnapshots, UNANSWERED};
use crate::traced::progress::Unchanged;
use crate::traced::sockets::Endpoint;

/// The interval between two readings of the connections. It is also the minimum interval between
/// two snapshots of the nodes.
const INTERVAL: Duration = Duration::from_millis(150);

/// After this time without a new or an open request, the interval grows to [`UNANSWERED`]. A new
/// request is then still seen before its first snapshot is due.
const QUIET: Duration = Duration::from_secs(1);

/// A test that is watched.
struct Test {
    /// Returns the process ids of the test's nodes on this machine.
    pids: Box<dyn Fn() -> Vec<u32> + Send + Sync>,
    snapshots: Mutex<RequestSnapshots>,
}

struct WatchedTests {
    tests: Vec<Weak<Test>>,
    /// Whether the single thread that watches all tests is running.
    has_thread: bool,
}

static WATCHED: Mutex<WatchedTests> = Mutex::new(WatchedTests {
    tests: Vec::new(),
    has_thread: false,
});
static CONNECTIONS: Mutex<Connections> = Mutex::new(Connections::new());

/// Watches the connections to the nodes of one test, until it is dropped.
pub struct Watch {
    task: Option<tokio::task::AbortHandle>,
    _test: Arc<Test>,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch")
            .field("is_on", &self.task.is_some())
            .finish_non_exhaustive()
    }
}

impl Watch {
    /// Starts watching. `pids` returns the process ids of the test's nodes on this machine.
    pub fn start(pids: impl Fn() -> Vec<u32> + Send + Sync + 'static) -> Self {
        let test = Arc::new(Test {
            pids: Box::new(pids),
            snapshots: Mutex::default(),
        });
        let weak = Arc::downgrade(&test);
        // A test needs no thread while it has no node, or while none of its requests can be old
        // enough.
        let watch = async move {
            Deadline::after(UNANSWERED).wait().await;
            while weak.upgrade().is_some_and(|test| (test.pids)().is_empty()) {
                Deadline::after(INTERVAL).wait().await;
            }
            let mut watched = WATCHED.lock();
            watched.tests.push(weak);
            // If the thread cannot be started, no snapshots are taken.
            watched.has_thread =
                watched.has_thread || threads::spawn("peer-requests", watch_all).is_ok();
        };
        Self {
            task: (!is_off()).then(|| io_thread::spawn(watch).abort_handle()),
            _test: test,
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.iter().for_each(io_thread::abort);
    }
}

pub(super) fn is_off() -> bool {
    setting::read_text("PEER_TRACE").is_some_and(|value| setting::is_off(&value))
}

/// Runs until no test is watched.
#[expect(
    clippy::disallowed_methods,
    reason = "no event says that a connection is silent"
)]
fn watch_all() {
    let mut active_at = Instant::now();
    while let Some(tests) = watched_tests() {
        let (connections, now) = read_connections();
        for test in tests {
            test.snapshots
                .lock()
                .update(&test.pids, (&connections, now), read_connections);
        }
        let mut requests = connections
            .iter()
            .filter_map(|it| it.framed)
            .filter(|seen| seen.at == now);
        if requests.any(|seen| seen.request.status != Status::Answered || seen.age() < UNANSWERED) {
            active_at = now;
        }
        std::thread::sleep(if now < active_at + QUIET {
            INTERVAL
        } else {
            UNANSWERED
        });
    }
}

/// Returns the tests that are being watched. Returns `None` if there are none, and the watcher
/// thread must then exit.
fn watched_tests() -> Option<Vec<Arc<Test>>> {
    let mut watched = WATCHED.lock();
    watched.tests.retain(|test| test.strong_count() > 0);
    watched.has_thread = !watched.tests.is_empty();
    watched
        .has_thread
        .then(|| watched.tests.iter().filter_map(Weak::upgrade).collect())
}

/// Reads the open and recently closed connections of this process. Also returns the time of the
/// reading.
pub(crate) fn read_connections() -> (Vec<Tracked>, Instant) {
    let mut connections = CONNECTIONS.lock();
    let now = connections.update();
    (connections.all(), now)
}

/// Returns how many replies have arrived on each connection of this process, each time after the
/// given moment.
pub(crate) fn replies() -> Vec<(Endpoint, Instant, u32)> {
    CONNECTIONS.lock().replies.iter().copied().collect()
}

/// Returns the test that these nodes belong to. If several tests share these nodes, chooses the
/// test that uses the largest number of them.
fn test_of(pids: &[u32]) -> Option<Arc<Test>> {
    let tests: Vec<_> = WATCHED
        .lock()
        .tests
        .iter()
        .filter_map(Weak::upgrade)
        .collect();
    let fit = |test: &Arc<Test>| {
        let known = (test.pids)();
        (
            known.iter().filter(|pid| pids.contains(pid)).count(),
            std::cmp::Reverse(known.len()),
        )
    };
    tests
        .into_iter()
        .max_by_key(fit)
        .filter(|test| fit(test).0 > 0)
}

/// Returns how long each thread of these nodes has gone without a voluntary context switch. The
/// result is empty if no request has hung.
pub(crate) fn unchanged(pids: &[u32]) -> Unchanged {
    let mut unchanged = test_of(pids)
        .map(|test| test.snapshots.lock().unchanged.clone())
        .unwrap_or_default();
    if !unchanged.is_empty() {
        unchanged.update(pids.iter().copied());
    }
    unchanged
}

/// Returns the state of these nodes during an unanswered request, if that request lasted into
/// `period`.
pub(crate) fn past(pids: &[u32], connections: &[Tracked], period: &Range<Instant>) -> Option<Past> {
    test_of(pids)?.snapshots.lock().past(connections, period)
}

/// Whether the heaps of these nodes were copied for a request that their test has abandoned since.
pub(crate) fn has_abandoned(pids: &[u32], connections: &[Tracked], now: Instant) -> bool {
    test_of(pids).is_some_and(|test| test.snapshots.lock().has_abandoned(connections, now))
}
