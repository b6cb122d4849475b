//! Looks at all nodes of a test while one of its requests is unanswered: their sockets, the counters of their threads, and
//! copies of the heaps of those that would cancel the request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::budget;
use super::connections::{RELATED, Seen, Tracked};
use super::exchange::Status;
use super::memory::Memory;
use super::module::Module;
use super::progress::Unchanged;
use super::sockets::{Endpoint, Sockets};
use crate::os::Inspected;
use crate::util::setting;

/// How long a request is unanswered before the first look.
pub(super) const UNANSWERED: Duration = Duration::from_millis(300);

/// How long the looks at a request are kept after its end. A test that failed may still be resolving its backtrace.
const KEPT: Duration = Duration::from_secs(5);

/// The time until the next look is at least this part of the age of the request, and this multiple of the time of a look.
const PART_OF_AGE: u32 = 4;
const TIMES_COST: u32 = 4;
/// On a busy machine, a look takes long without costing more.
const LONGEST_REST: Duration = Duration::from_millis(600);

/// The most memory that is copied of one node, in bytes.
const LIMIT: u64 = 64 << 20;

/// A request that may have been answered causes a copy only while all copies stay within so many bytes.
const IN_DOUBT: u64 = 12 << 20;

/// The test's end of a connection, and the id of a request on it.
type RequestId = (Endpoint, u64);

/// The memory of a node while a request was unanswered.
#[derive(Clone)]
pub(super) enum Earlier {
    NoRoom,
    /// The older copy, and the newer one. A task that is the same in both did not move.
    Twice([Arc<Memory>; 2]),
}

/// The nodes at the last look before a failure, by their process ids.
pub(super) struct Past {
    pub(super) at: Instant,
    pub(super) sockets: BTreeMap<u32, Sockets>,
    pub(super) memories: BTreeMap<u32, Earlier>,
}

struct Look {
    at: Instant,
    reason: RequestId,
    sockets: BTreeMap<u32, Sockets>,
    /// `None` if there was no room.
    memories: BTreeMap<u32, Option<Arc<Memory>>>,
}

/// The looks at the nodes of one test.
#[derive(Default)]
pub(super) struct Looks {
    /// The last two for one request, and perhaps the first one for the next.
    looks: Vec<Look>,
    /// When the next look for the same request is due, and the next one for any request.
    next: Option<Instant>,
    rested: Option<Instant>,
    /// The requests that need no look: they lead to no node, or are answered.
    ignored: BTreeSet<RequestId>,
    pub(super) unchanged: Unchanged,
}

impl Looks {
    /// Takes a look if one is due. `connections` were read at the time `now`, and `read_again` returns them as they are then.
    pub(super) fn update(
        &mut self,
        pids: &[u32],
        (connections, now): (&[Tracked], Instant),
        read_again: impl Fn() -> (Vec<Tracked>, Instant),
    ) {
        let mut requests: Vec<_> = requests(connections).collect();
        self.ignored.retain(|ignored| requests.iter().any(|(id, _)| id == ignored));
        let last = self.looks.last().and_then(|look| requests.iter().find(|(id, _)| *id == look.reason)).copied();
        if last.is_some_and(|(_, seen)| seen.at + KEPT < now) {
            self.looks.clear();
        }
        // The failure that follows an abandoned request needs its looks, so an older request must not replace them.
        let abandoned = last.filter(|(_, seen)| seen.at < now && seen.request.status != Status::Answered);
        let abandoned = abandoned.filter(|_| !self.looks.is_empty()).map(|(_, seen)| seen.request.sent_at);
        requests.retain(|(id, seen)| {
            let is_newer = abandoned.is_none_or(|sent_at| seen.request.sent_at > sent_at);
            seen.at == now && seen.age() >= UNANSWERED && is_newer && !self.ignored.contains(id)
        });
        // One look alone says nothing, so the second one for a request comes first, and at once.
        let is_single = self.looks.len() % 2 == 1;
        let completes = |id: RequestId| is_single && last.is_some_and(|(reason, _)| reason == id);
        requests
            .sort_by_key(|(id, seen)| std::cmp::Reverse((completes(*id), seen.request.status, seen.request.sent_at)));
        let mut sockets = None;
        for (reason, seen) in requests {
            let is_repeated = last.is_some_and(|(id, _)| id == reason);
            let due = self.rested.max(self.next.filter(|_| is_repeated));
            if !completes(reason) && due.is_some_and(|due| now < due) {
                return;
            }
            let status = seen.request.status;
            let may_copy = status != Status::Answered || pids.iter().any(|pid| trace_setting(*pid) == Some(true));
            let read = || Sockets::of_all(pids);
            let server = may_copy.then(|| sockets.get_or_insert_with(read)).and_then(|all| server(all, reason.0));
            let Some((server, sockets)) = server.and_then(|server| Some((server, sockets.take()?))) else {
                self.ignored.insert(reason);
                continue;
            };
            self.unchanged.update(pids.iter().copied());
            let mut look = Look { at: now, reason, sockets, memories: BTreeMap::new() };
            // The node with the request gets the room first.
            for pid in std::iter::once(server).chain(pids.iter().copied().filter(|pid| *pid != server)) {
                look.memories.extend(self.copy(pid, status, reason).map(|memory| (pid, memory)));
            }
            let (connections, after) = read_again();
            self.rested = Some(after + ((after - now) * TIMES_COST).min(LONGEST_REST));
            // Otherwise the server may have cancelled the request during the copy.
            if self::requests(&connections)
                .any(|(id, it)| (id, it.at) == (reason, after) && it.request.status >= status)
            {
                self.next = Some(after + seen.age() / PART_OF_AGE);
                self.add(look);
            }
            return;
        }
    }

    fn add(&mut self, look: Look) {
        let kept = match &self.looks[..] {
            [.., last] if last.reason == look.reason => self.looks.len() - 1..self.looks.len(),
            [first, second, ..] if first.reason == second.reason => 0..2,
            _ => 0..0,
        };
        self.looks = self.looks.drain(kept).chain([look]).collect();
    }

    /// `None` if the node needs no copy, and `Some(None)` if there is no room for one.
    fn copy(&mut self, pid: u32, status: Status, reason: RequestId) -> Option<Option<Arc<Memory>>> {
        let (ceiling, memory) = (ceiling(status, trace_setting(pid))?, Memory::of(pid).ok()?);
        let earlier = self.looks.iter().rev().find_map(|look| look.memories.get(&pid)?.clone());
        // This comes first, since the symbols of the server take memory, too.
        let room = if earlier.is_some() && budget::left(budget::TOTAL) > 0 { ceiling } else { budget::left(ceiling) };
        if memory.size() > room.min(LIMIT) {
            return Some(None);
        }
        if !cancels_requests(pid) {
            return None;
        }
        let copy = memory.copied(ceiling, earlier.as_deref()).or_else(|| {
            // All looks but the last one for this request make room.
            let last = self.looks.pop().filter(|last| last.reason == reason);
            let has_freed = !std::mem::replace(&mut self.looks, last.into_iter().collect()).is_empty();
            has_freed.then(|| Memory::of(pid).ok()?.copied(ceiling, earlier.as_deref())).flatten()
        });
        Some(copy.map(Arc::new))
    }

    /// The nodes while a request was unanswered, if that lasted until a moment before `failed_at`.
    pub(super) fn past(&self, connections: &[Tracked], failed_at: Instant) -> Option<Past> {
        let [older, newer] = self.looks.first_chunk().filter(|[older, newer]| older.reason == newer.reason)?;
        requests(connections).find(|(id, seen)| *id == newer.reason && failed_at < seen.until + RELATED)?;
        let memories = newer.memories.iter().filter(|(pid, _)| cancels_requests(**pid)).map(|(pid, newer)| {
            let both = older.memories.get(pid).cloned().flatten().zip(newer.clone());
            (*pid, both.map_or(Earlier::NoRoom, |both| Earlier::Twice(both.into())))
        });
        Some(Past { at: newer.at, sockets: newer.sockets.clone(), memories: memories.collect() })
    }
}

/// The last request of each connection.
fn requests(connections: &[Tracked]) -> impl Iterator<Item = (RequestId, Seen)> {
    connections.iter().filter_map(|it| it.framed.map(|seen| ((it.endpoint, seen.request.id), seen)))
}

/// The node that listens at the other end of a connection of the test.
fn server(sockets: &BTreeMap<u32, Sockets>, own: Endpoint) -> Option<u32> {
    sockets.iter().find(|(_, sockets)| sockets.serves(own.other())).map(|(pid, _)| *pid)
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

fn cancels_requests(pid: u32) -> bool {
    Inspected(pid).executable().ok().and_then(|file| Module::of(&file)).is_some_and(Module::has_hyper)
}
