//! Keeps the evidence of a request that hangs.
//!
//! hyper drops the handler of a request when its client gives up, which is before the test fails. So the memory of such a
//! server is copied when a connection from the test falls silent. Only a failed test reads the copies.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::memory::Memory;
use super::module::Module;
use super::sockets;
use crate::os;
use crate::os::Inspected;
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::threads;
use crate::util::timeouts::Deadline;

/// How long a request of a test is unanswered before the memory of its server is copied.
const UNANSWERED: Duration = Duration::from_millis(300);

/// How long a copy is kept after it has expired. A test that failed before may still be resolving its backtrace.
const KEPT: Duration = Duration::from_secs(5);

/// The most memory that is copied of one node, in bytes.
const LIMIT: u64 = 64 << 20;

/// The inode of a socket, and how many segments with data it had sent when it fell silent.
type Silence = (u64, u32);

#[derive(Default)]
struct Copies {
    silent: BTreeSet<Silence>,
    nodes: Vec<NodeCopy>,
}

/// The memory of a node while a connection to it was silent.
#[derive(Clone)]
pub(super) enum Earlier {
    TooLarge,
    Once(Arc<Memory>),
    /// A handler that is the same in both copies hung.
    Twice([Arc<Memory>; 2]),
}

struct NodeCopy {
    pid: u32,
    memory: Earlier,
    reason: Silence,
    /// When that connection was last seen to be silent.
    seen: Instant,
    /// From then on, a failure has nothing to do with that silence.
    expired: Option<Instant>,
}

static WATCHES: Mutex<Vec<Weak<Mutex<Copies>>>> = Mutex::new(Vec::new());

/// Watches the connections to the nodes of one test, until it is dropped.
pub(crate) struct Watch(tokio::task::JoinHandle<()>);

impl Watch {
    /// `pids` returns the nodes that run on this machine.
    pub(crate) fn start(pids: impl Fn() -> Vec<u32> + Send + 'static) -> Self {
        Self(io_thread::spawn(async move {
            Deadline::after(UNANSWERED).passed().await;
            let copies = Arc::<Mutex<Copies>>::default();
            WATCHES.lock().retain(|watch| watch.strong_count() > 0);
            WATCHES.lock().push(Arc::downgrade(&copies));
            loop {
                let pids = pids();
                // The last check may still be running.
                if !pids.is_empty() && Arc::strong_count(&copies) == 1 {
                    let copies = Arc::clone(&copies);
                    // Without a thread there is no copy.
                    let _ = threads::spawn("peer-requests", move || copies.lock().check(&pids));
                }
                Deadline::after(UNANSWERED / 2).passed().await;
            }
        }))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Copies {
    fn check(&mut self, pids: &[u32]) {
        let silence = |(inode, descriptor): (u64, u64)| {
            let (sent, since) = os::tcp_silence(descriptor.try_into().ok()?)?;
            (sent > 0 && since >= UNANSWERED).then_some((inode, sent))
        };
        let silent: BTreeSet<Silence> =
            Inspected(std::process::id()).sockets().into_iter().filter_map(silence).collect();
        let copied = |pid| Memory::of(pid).ok().and_then(|memory| memory.copied(LIMIT)).map(Arc::new);
        for copy in self.nodes.iter_mut().filter(|copy| silent.contains(&copy.reason)) {
            if let Earlier::Once(first) = &copy.memory {
                copy.memory =
                    copied(copy.pid).map_or(Earlier::TooLarge, |second| Earlier::Twice([Arc::clone(first), second]));
            }
        }
        let new: Vec<Silence> = silent.difference(&self.silent).copied().collect();
        for &pid in pids.iter().filter(|pid| !new.is_empty() && cancels_requests(**pid)) {
            let clients = sockets::clients(pid);
            if let Some(&reason) = new.iter().find(|(inode, _)| clients.iter().any(|it| it.own_socket == Some(*inode)))
            {
                self.nodes.retain(|copy| copy.pid != pid);
                let memory = copied(pid).map_or(Earlier::TooLarge, Earlier::Once);
                self.nodes.push(NodeCopy { pid, memory, reason, seen: Instant::now(), expired: None });
            }
        }
        self.nodes.iter_mut().filter(|copy| silent.contains(&copy.reason)).for_each(|copy| copy.seen = Instant::now());
        for copy in self.nodes.iter_mut().filter(|copy| copy.seen.elapsed() >= UNANSWERED * 2) {
            copy.expired.get_or_insert_with(Instant::now);
        }
        self.nodes.retain(|copy| copy.expired.is_none_or(|at| at.elapsed() < KEPT));
        self.silent = silent;
    }
}

fn cancels_requests(pid: u32) -> bool {
    Inspected(pid).executable().ok().and_then(|file| Module::of(&file)).is_some_and(Module::has_hyper)
}

/// The memory of a node while a connection to it was silent, if that silence lasted until a moment before `failed_at`.
pub(super) fn copy_of(pid: u32, failed_at: Instant) -> Option<Earlier> {
    let is_it = |copy: &&NodeCopy| copy.pid == pid && copy.expired.is_none_or(|at| failed_at < at);
    let watches: Vec<_> = WATCHES.lock().iter().filter_map(Weak::upgrade).collect();
    watches.iter().find_map(|it| it.lock().nodes.iter().find(is_it).map(|copy| copy.memory.clone()))
}
