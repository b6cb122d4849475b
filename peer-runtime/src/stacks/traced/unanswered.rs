//! Watches the connections of this process for requests that hang.
//!
//! hyper drops the handler of a request when its client gives up, which is before the test fails. So the memory of such a
//! server is copied while a request from the test is unanswered. Only a failed test reads the copies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::copies::{Copies, Earlier, Requests, Test};
use super::exchange::Exchange;
use crate::os::{self, Inspected};
use crate::util::mutex::Mutex;
use crate::util::timeouts::Deadline;
use crate::util::{io_thread, setting, threads};

/// How long a request of a test is unanswered before the memory of its server is copied.
const UNANSWERED: Duration = Duration::from_millis(300);

/// The time between two looks at the connections, and so between the two copies of a server.
const INTERVAL: Duration = Duration::from_millis(150);

struct Watched {
    /// The tests that have nodes on this machine, each with the process ids of those.
    tests: Vec<(Test, Vec<u32>)>,
    /// Whether the thread runs that serves all of them.
    has_thread: bool,
}

static WATCHED: Mutex<Watched> = Mutex::new(Watched { tests: Vec::new(), has_thread: false });
static COPIES: Mutex<Copies> = Mutex::new(Copies::new());

/// Watches the connections to the nodes of one test, until it is dropped.
pub(crate) struct Watch {
    task: Option<tokio::task::JoinHandle<()>>,
    _test: Arc<()>,
}

impl Watch {
    /// `pids` returns the nodes that run on this machine.
    pub(crate) fn start(pids: impl Fn() -> Vec<u32> + Send + 'static) -> Self {
        let alive = Arc::new(());
        let test = Arc::downgrade(&alive);
        let watch = async move {
            Deadline::after(UNANSWERED).passed().await;
            loop {
                announce(&test, pids());
                Deadline::after(INTERVAL).passed().await;
            }
        };
        let is_off = setting::text("PEER_TRACE").is_some_and(|value| setting::is_off(&value));
        Self { task: (!is_off).then(|| io_thread::spawn(watch)), _test: alive }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.iter().for_each(tokio::task::JoinHandle::abort);
    }
}

/// Tells the thread which nodes a test has now, and starts the thread if it is needed.
fn announce(test: &Test, pids: Vec<u32>) {
    let mut watched = WATCHED.lock();
    match watched.tests.iter_mut().find(|(known, _)| known.ptr_eq(test)) {
        Some((_, known)) => *known = pids,
        None if pids.is_empty() => return,
        None => watched.tests.push((test.clone(), pids)),
    }
    // Without a thread there is no copy.
    watched.has_thread = watched.has_thread || threads::spawn("peer-requests", watch_all).is_ok();
}

/// Runs until no test is watched.
#[expect(clippy::disallowed_methods, reason = "no event says that a connection is silent")]
fn watch_all() {
    let mut connections = BTreeMap::new();
    while let Some(nodes) = watched_nodes() {
        let requests = requests(&mut connections);
        COPIES.lock().update(requests, &nodes);
        std::thread::sleep(INTERVAL);
    }
}

/// The process ids of the nodes, each with its tests. Without a test, it frees the copies, and the thread must end.
fn watched_nodes() -> Option<BTreeMap<u32, Vec<Test>>> {
    let (mut copies, mut watched) = (COPIES.lock(), WATCHED.lock());
    watched.tests.retain(|(test, _)| test.strong_count() > 0);
    if watched.tests.is_empty() {
        watched.has_thread = false;
        // Freeing them takes time, in which the I/O thread must not wait.
        drop(watched);
        *copies = Copies::new();
        return None;
    }
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for (test, pids) in &watched.tests {
        pids.iter().for_each(|pid| nodes.entry(*pid).or_default().push(test.clone()));
    }
    Some(nodes)
}

/// Reads the counters of all connections, which `connections` has by their inodes.
fn requests(connections: &mut BTreeMap<u64, Exchange>) -> Requests {
    let (sockets, now) = (Inspected::own().sockets(), Instant::now());
    connections.retain(|inode, _| sockets.contains_key(inode));
    let request = |(inode, descriptor): (u64, u64)| {
        let counters = os::tcp_counters(descriptor.try_into().ok()?)?;
        let request = connections.entry(inode).or_default().update(counters, now)?;
        (now - request.sent_at >= UNANSWERED).then_some(((inode, request.id), request.status))
    };
    sockets.into_iter().filter_map(request).collect()
}

/// The memory of a node while a request to it was unanswered, if that lasted until a moment before `failed_at`.
pub(super) fn copy_of(pid: u32, failed_at: Instant) -> Option<Earlier> {
    COPIES.lock().of(pid, failed_at)
}
