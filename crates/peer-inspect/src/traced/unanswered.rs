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
use crate::os::cpu_time;

/// The interval between two readings of the connections. It is also the minimum interval between two snapshots of the
/// nodes.
const INTERVAL: Duration = Duration::from_millis(150);

/// Less CPU time than this is an error of measurement. It is too little to open a connection or to start a node.
const NOISE: Duration = Duration::from_micros(10);

/// A test that is watched.
struct Test {
    read_pids: Box<dyn Fn() -> Vec<u32> + Send + Sync>,
    /// The process ids of the test's nodes on this machine, when they were last read.
    pids: Mutex<Vec<u32>>,
    snapshots: Mutex<RequestSnapshots>,
}

struct Watched {
    tests: Vec<Weak<Test>>,
    /// Whether the single thread that watches all tests is running.
    has_thread: bool,
}

static WATCHED: Mutex<Watched> = Mutex::new(Watched { tests: Vec::new(), has_thread: false });
static CONNECTIONS: Mutex<Connections> = Mutex::new(Connections::new());

/// Watches the connections to the nodes of one test, until it is dropped.
pub struct Watch {
    task: Option<tokio::task::AbortHandle>,
    _test: Arc<Test>,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("is_on", &self.task.is_some()).finish_non_exhaustive()
    }
}

impl Watch {
    /// Starts watching. `pids` returns the process ids of the test's nodes on this machine.
    pub fn start(pids: impl Fn() -> Vec<u32> + Send + Sync + 'static) -> Self {
        let test = Arc::new(Test { read_pids: Box::new(pids), pids: Mutex::default(), snapshots: Mutex::default() });
        let weak = Arc::downgrade(&test);
        // A short test has no request that is old enough, so it needs no thread.
        let watch = async move {
            Deadline::after(UNANSWERED).passed().await;
            let mut watched = WATCHED.lock();
            watched.tests.push(weak);
            // If the thread cannot be started, no snapshots are taken.
            watched.has_thread = watched.has_thread || threads::spawn("peer-requests", watch_all).is_ok();
        };
        let is_off = setting::text("PEER_TRACE").is_some_and(|value| setting::is_off(&value));
        Self { task: (!is_off).then(|| io_thread::spawn(watch).abort_handle()), _test: test }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.iter().for_each(io_thread::abort);
    }
}

/// Runs until no test is watched.
#[expect(clippy::disallowed_methods, reason = "no event says that a connection is silent")]
fn watch_all() {
    let mut listed_at = None;
    while let Some(tests) = watched_tests() {
        // Listing nodes and sockets is the expensive part, and only another thread of this process can add one.
        let used = cpu_time::of_other_threads();
        let has_run = used.zip(listed_at).is_none_or(|(now, then)| now > then + NOISE);
        if has_run {
            listed_at = used;
            for test in &tests {
                let pids = (test.read_pids)();
                *test.pids.lock() = pids;
            }
        }
        let mut reading = None;
        for test in tests {
            let pids = test.pids.lock().clone();
            if !pids.is_empty() {
                let (connections, now) = reading.get_or_insert_with(|| read(has_run));
                test.snapshots.lock().update(&pids, (connections, *now), read_connections);
            }
        }
        std::thread::sleep(INTERVAL);
    }
}

/// Returns the tests that are being watched. Returns `None` if there are none, and the watcher thread must then exit.
fn watched_tests() -> Option<Vec<Arc<Test>>> {
    let mut watched = WATCHED.lock();
    watched.tests.retain(|test| test.strong_count() > 0);
    watched.has_thread = !watched.tests.is_empty();
    watched.has_thread.then(|| watched.tests.iter().filter_map(Weak::upgrade).collect())
}

/// Reads the open and recently closed connections of this process. Also returns the time of the reading.
pub(super) fn read_connections() -> (Vec<Tracked>, Instant) {
    read(true)
}

fn read(may_have_new: bool) -> (Vec<Tracked>, Instant) {
    let mut connections = CONNECTIONS.lock();
    if may_have_new {
        connections.list();
    }
    let now = connections.update();
    (connections.all(), now)
}

/// Returns the test that these nodes belong to. If several tests share these nodes, chooses the test that uses the
/// largest number of them.
fn test_of(pids: &[u32]) -> Option<Arc<Test>> {
    let tests: Vec<_> = WATCHED.lock().tests.iter().filter_map(Weak::upgrade).collect();
    let fit = |test: &Arc<Test>| {
        let known = test.pids.lock();
        (known.iter().filter(|pid| pids.contains(pid)).count(), std::cmp::Reverse(known.len()))
    };
    tests.into_iter().max_by_key(fit).filter(|test| fit(test).0 > 0)
}

/// Returns how long each thread of these nodes has gone without a voluntary context switch. The result is empty if no
/// request has hung.
pub(super) fn unchanged(pids: &[u32]) -> Unchanged {
    let mut unchanged = test_of(pids).map(|test| test.snapshots.lock().unchanged.clone()).unwrap_or_default();
    if !unchanged.is_empty() {
        unchanged.update(pids.iter().copied());
    }
    unchanged
}

/// Returns the state of these nodes during an unanswered request, if that request lasted until shortly before
/// `failed_at`.
pub(super) fn past(pids: &[u32], connections: &[Tracked], failed_at: Instant) -> Option<Past> {
    test_of(pids)?.snapshots.lock().past(connections, failed_at)
}
