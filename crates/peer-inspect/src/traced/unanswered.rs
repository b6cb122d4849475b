//! Watches the connections of this process for requests that hang.
//!
//! hyper drops a request's handler when the client gives up. By the time the test fails, the handler is therefore gone.
//! To preserve it, this module takes snapshots of the nodes while the request is still unanswered. The snapshots are
//! read only if the test fails.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, setting, threads};

use super::connections::{Connections, Tracked};
use super::progress::Unchanged;
use super::snapshots::{Past, RequestSnapshots, UNANSWERED};

/// The interval between two readings of the connections. It is also the minimum interval between two snapshots of the
/// nodes.
const INTERVAL: Duration = Duration::from_millis(150);

/// A weak reference to a test's snapshots, valid for as long as the test is watched.
type Test = Weak<Mutex<RequestSnapshots>>;

struct Watched {
    /// The tests that have nodes on this machine, each with the process ids of those nodes.
    tests: Vec<(Test, Vec<u32>)>,
    /// Whether the single thread that watches all tests is running.
    has_thread: bool,
}

static WATCHED: Mutex<Watched> = Mutex::new(Watched { tests: Vec::new(), has_thread: false });
static CONNECTIONS: Mutex<Connections> = Mutex::new(Connections::new());

/// Watches the connections to the nodes of one test, until it is dropped.
pub struct Watch {
    task: Option<tokio::task::AbortHandle>,
    _snapshots: Arc<Mutex<RequestSnapshots>>,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("is_on", &self.task.is_some()).finish_non_exhaustive()
    }
}

impl Watch {
    /// Starts watching. `pids` returns the process ids of the test's nodes on this machine.
    pub fn start(pids: impl Fn() -> Vec<u32> + Send + 'static) -> Self {
        let snapshots = Arc::new(Mutex::new(RequestSnapshots::default()));
        let test = Arc::downgrade(&snapshots);
        let watch = async move {
            Deadline::after(UNANSWERED).passed().await;
            loop {
                announce(&test, pids());
                Deadline::after(INTERVAL).passed().await;
            }
        };
        let is_off = setting::text("PEER_TRACE").is_some_and(|value| setting::is_off(&value));
        Self { task: (!is_off).then(|| io_thread::spawn(watch).abort_handle()), _snapshots: snapshots }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.iter().for_each(io_thread::abort);
    }
}

/// Updates the watcher thread's list of nodes for a test, and starts that thread if necessary.
fn announce(test: &Test, pids: Vec<u32>) {
    let mut watched = WATCHED.lock();
    match watched.tests.iter_mut().find(|(known, _)| known.ptr_eq(test)) {
        Some((_, known)) => *known = pids,
        None if pids.is_empty() => return,
        None => watched.tests.push((test.clone(), pids)),
    }
    // If the thread cannot be started, no snapshots are taken.
    watched.has_thread = watched.has_thread || threads::spawn("peer-requests", watch_all).is_ok();
}

/// Runs until no test is watched.
#[expect(clippy::disallowed_methods, reason = "no event says that a connection is silent")]
fn watch_all() {
    while let Some(tests) = watched_tests() {
        let (connections, now) = read_connections();
        for (snapshots, pids) in tests.iter().filter_map(|(test, pids)| Some((test.upgrade()?, pids))) {
            snapshots.lock().update(pids, (&connections, now), read_connections);
        }
        std::thread::sleep(INTERVAL);
    }
}

/// Returns the tests that are being watched. Returns `None` if there are none, and the watcher thread must then exit.
fn watched_tests() -> Option<Vec<(Test, Vec<u32>)>> {
    let mut watched = WATCHED.lock();
    watched.tests.retain(|(test, _)| test.strong_count() > 0);
    watched.has_thread = !watched.tests.is_empty();
    watched.has_thread.then(|| watched.tests.clone())
}

/// Reads the open and recently closed connections of this process. Also returns the time of the reading.
pub(super) fn read_connections() -> (Vec<Tracked>, Instant) {
    let mut connections = CONNECTIONS.lock();
    let now = connections.update();
    (connections.all(), now)
}

/// Returns the snapshots of the test that these nodes belong to. If several tests share these nodes, chooses the test
/// that uses the largest number of them.
fn snapshots_of(pids: &[u32]) -> Option<Arc<Mutex<RequestSnapshots>>> {
    let watched = WATCHED.lock();
    let shared = |known: &[u32]| known.iter().filter(|pid| pids.contains(pid)).count();
    let tests = watched.tests.iter().filter(|(test, known)| test.strong_count() > 0 && shared(known) > 0);
    tests.max_by_key(|(_, known)| (shared(known), std::cmp::Reverse(known.len())))?.0.upgrade()
}

/// Returns how long each thread of these nodes has gone without a voluntary context switch. The result is empty if no
/// request has hung.
pub(super) fn unchanged(pids: &[u32]) -> Unchanged {
    let mut unchanged = snapshots_of(pids).map(|snapshots| snapshots.lock().unchanged.clone()).unwrap_or_default();
    if !unchanged.is_empty() {
        unchanged.update(pids.iter().copied());
    }
    unchanged
}

/// Returns the state of these nodes during an unanswered request, if that request lasted until shortly before
/// `failed_at`.
pub(super) fn past(pids: &[u32], connections: &[Tracked], failed_at: Instant) -> Option<Past> {
    snapshots_of(pids)?.lock().past(connections, failed_at)
}
