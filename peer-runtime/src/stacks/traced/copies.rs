//! The heap copies of servers that leave a request unanswered: which are taken, and how long they are kept.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::exchange::Status;
use super::memory::Memory;
use super::module::Module;
use super::{budget, sockets};
use crate::os::Inspected;
use crate::util::setting;

/// How long after the end of a request a failure may be its consequence.
const RELATED: Duration = Duration::from_millis(600);

/// How long a copy is kept after it has expired. A test that failed before may still be resolving its backtrace.
const KEPT: Duration = Duration::from_secs(5);

/// The most memory that is copied of one node, in bytes.
const LIMIT: u64 = 64 << 20;

/// A request that may have been answered causes a copy only while all copies stay within so many bytes.
const IN_DOUBT: u64 = 12 << 20;

/// The inode of a socket, and the id of a request on it.
pub(super) type RequestId = (u64, u64);

/// The last request of each connection, if it is old enough for a copy.
pub(super) type Requests = BTreeMap<RequestId, Status>;

/// Lives as long as a test is watched.
pub(super) type Test = Weak<()>;

/// The memory of a node while a request to it was unanswered.
#[derive(Clone)]
pub(super) enum Earlier {
    NoRoom,
    Once(Arc<Memory>),
    /// A handler that is the same in both copies hung.
    Twice([Arc<Memory>; 2]),
}

struct NodeCopy {
    memory: Earlier,
    reason: (RequestId, Status),
    /// How many bytes all copies may have with this one.
    ceiling: u64,
    /// The tests that had the node when it was copied.
    tests: Vec<Test>,
    /// When the request was last seen as it was then.
    seen: Instant,
    /// From then on, a failure has nothing to do with the request.
    expired: Option<Instant>,
}

impl NodeCopy {
    fn is_needed(&self) -> bool {
        self.tests.iter().any(|test| test.strong_count() > 0)
    }
}

/// The copies by the process ids of their nodes.
pub(super) struct Copies {
    nodes: BTreeMap<u32, NodeCopy>,
    known: Requests,
}

impl Copies {
    pub(super) const fn new() -> Self {
        Self { nodes: BTreeMap::new(), known: BTreeMap::new() }
    }

    /// `nodes` has the process ids of the nodes, each with its tests.
    pub(super) fn update(&mut self, requests: Requests, nodes: &BTreeMap<u32, Vec<Test>>) {
        self.nodes.retain(|_, copy| copy.is_needed() && copy.expired.is_none_or(|at| at.elapsed() < KEPT));
        let lasts = |(id, status): (RequestId, Status)| requests.get(&id) == Some(&status);
        for (&pid, copy) in self.nodes.iter_mut().filter(|(_, copy)| lasts(copy.reason)) {
            if let Earlier::Once(first) = &copy.memory {
                let second = Memory::of(pid).ok().and_then(|memory| memory.copied(copy.ceiling, Some(first)));
                copy.memory = second.map_or(Earlier::NoRoom, |it| Earlier::Twice([Arc::clone(first), Arc::new(it)]));
            }
        }
        let new: Vec<_> = requests.iter().filter(|(id, _)| !self.known.contains_key(id)).collect();
        for (&pid, tests) in nodes.iter().filter(|_| !new.is_empty()) {
            let trace = trace_setting(pid);
            let wanted = |(id, status): &(&RequestId, &Status)| Some(((**id, **status), ceiling(**status, trace)?));
            let mut wanted: Vec<_> = new.iter().filter_map(wanted).collect();
            let clients = if wanted.is_empty() { Vec::new() } else { sockets::clients(pid) };
            wanted.retain(|(((inode, _), _), _)| clients.iter().any(|it| it.own_socket == Some(*inode)));
            if let Some((reason, ceiling)) = wanted.into_iter().max_by_key(|((_, status), _)| *status)
                && self.nodes.get(&pid).is_none_or(|old| old.reason.1 <= reason.1 || !lasts(old.reason))
            {
                // The old copy makes room for the new one.
                self.nodes.remove(&pid);
                let Some(memory) = first_copy(pid, ceiling) else { continue };
                let (tests, seen) = (tests.clone(), Instant::now());
                self.nodes.insert(pid, NodeCopy { memory, reason, ceiling, tests, seen, expired: None });
            }
        }
        for copy in self.nodes.values_mut() {
            if lasts(copy.reason) {
                copy.seen = Instant::now();
            } else if copy.seen.elapsed() >= RELATED {
                copy.expired.get_or_insert_with(Instant::now);
            }
        }
        self.known = requests;
    }

    /// The memory of a node while a request to it was unanswered, if that lasted until a moment before `failed_at`.
    pub(super) fn of(&self, pid: u32, failed_at: Instant) -> Option<Earlier> {
        let copy = self.nodes.get(&pid)?;
        let is_related = copy.is_needed() && copy.expired.is_none_or(|at| failed_at < at);
        (is_related && cancels_requests(pid)).then(|| copy.memory.clone())
    }
}

/// How many bytes all copies may have if a request causes one more. `trace` is the server's `PEER_TRACE`.
fn ceiling(status: Status, trace: Option<bool>) -> Option<u64> {
    match (status, trace) {
        (_, Some(false)) | (Status::Answered, None) => None,
        (_, Some(true)) | (Status::Unanswered, None) => Some(budget::TOTAL),
        (Status::Unclear, None) => Some(IN_DOUBT),
    }
}

/// The value of `PEER_TRACE` that a process was started with.
fn trace_setting(pid: u32) -> Option<bool> {
    let environment = Inspected(pid).environment().ok()?;
    let value = environment.split(|byte| *byte == 0).find_map(|variable| variable.strip_prefix(b"PEER_TRACE="))?;
    setting::switch(&String::from_utf8_lossy(value)).ok()
}

/// `None` if the server needs no copy.
fn first_copy(pid: u32, ceiling: u64) -> Option<Earlier> {
    let memory = Memory::of(pid).ok()?;
    // This comes first, since the symbols of the server take memory, too.
    if memory.size() > budget::left(ceiling).min(LIMIT) {
        return Some(Earlier::NoRoom);
    }
    cancels_requests(pid).then(|| memory.copied(ceiling, None).map_or(Earlier::NoRoom, |it| Earlier::Once(it.into())))
}

fn cancels_requests(pid: u32) -> bool {
    Inspected(pid).executable().ok().and_then(|file| Module::of(&file)).is_some_and(Module::has_hyper)
}
