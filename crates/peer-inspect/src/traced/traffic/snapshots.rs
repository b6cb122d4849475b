//! Takes snapshots of all nodes of a test while one of the test's requests is unanswered. A
//! snapshot contains the nodes' sockets and thread counters. It also contains a heap copy of each
//! node that uses hyper, because hyper drops a request's handler when the client gives up.
//!
//! The first snapshot is taken after 300 ms, the second 150 ms later, and further ones at growing
//! intervals. The last two are kept, those of an abandoned request until the test ends. A later
//! heap copy takes memory only for what has changed. The kernel's TCP counters decide whether a
//! heap is copied:
//!
//! | the last request on a connection | a heap is copied |
//! |---|---|
//! | is answered, or cancelled | no |
//! | is unanswered | if it has at most 64 MiB, and all copies of the test process stay within 128 MiB |
//! | may be either, such as the second request of a new HTTP/2 connection | if all copies stay within 12 MiB |
//!
//! A report says when there was no room for a copy.
//!
//! | setting | effect |
//! |---|---|
//! | `PEER_TRACE=0` for the run | no connection is watched, and no heap is copied |
//! | `PEER_TRACE=0` in the `env` of a peer | its heap is not copied |
//! | `PEER_TRACE=1` | a heap is copied 300 ms after the last request, also if that looks answered; the limits of 64 and 128 MiB apply |
//!
//! A report needs two copies from before the client gave up. No heap is copied within 512 MiB of
//! `ulimit -d` or `ulimit -v`. The counters can miss a request that hangs behind `100 Continue`, as
//! the first one over TLS, or beside answered ones on its connection.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::{setting, sort};

use super::connections::{Seen, Tracked};
use super::exchange::Status;
use crate::os::ProcDir;
use crate::traced::budget;
use crate::traced::memory::Memory;
use crate::traced::module::Module;
use crate::traced::progress::Unchanged;
use crate::traced::sockets::{Endpoint, Sockets};

/// How long a request must be unanswered before the first snapshot is taken.
pub(super) const UNANSWERED: Duration = Duration::from_millis(300);

/// How long the snapshots for a request are kept after its answer, and how long those for an
/// abandoned request take priority. A failed test may still be resolving its backtrace during that
/// time.
const KEPT: Duration = Duration::from_secs(5);

/// The pause before the next snapshot is at least the request's age divided by `PART_OF_AGE`, and
/// at least `TIMES_COST` times the duration of the last snapshot.
const PART_OF_AGE: u32 = 4;
const TIMES_COST: u32 = 4;
/// The upper limit for the pause that is computed from `TIMES_COST`. Without it, the pause would
/// grow on a busy machine, where a snapshot takes longer although it uses no more CPU time.
const LONGEST_REST: Duration = Duration::from_millis(600);

/// The maximum size of one node's heap copy, in bytes.
const LIMIT: u64 = 64 << 20;

/// A reduced cap on the total size of all heap copies, in bytes. It applies if the request may
/// already have been answered.
const IN_DOUBT: u64 = 12 << 20;

/// Identifies a request by the test's end of the connection and the request's id on that
/// connection.
type RequestId = (Endpoint, u64);

/// Copies of a node's memory, taken while a request was unanswered.
#[derive(Clone)]
pub(crate) enum Earlier {
    NoRoom,
    /// The older and the newer copy. A task that is identical in both made no progress.
    Twice([Arc<Memory>; 2]),
}

/// The state of the nodes in the last snapshot before a failure, keyed by process id.
pub(crate) struct Past {
    pub(crate) at: Instant,
    /// If the request has got its answer since, its port, and how long it had waited at the time of
    /// the snapshot.
    pub(crate) answered: Option<(u16, Duration)>,
    pub(crate) sockets: HashMap<u32, Sockets>,
    pub(crate) memories: HashMap<u32, Earlier>,
}

struct RequestSnapshot {
    at: Instant,
    reason: RequestId,
    status: Status,
    sockets: HashMap<u32, Sockets>,
    /// The heap copy of each process, or `None` if it did not fit in the memory budget.
    memories: HashMap<u32, Option<Arc<Memory>>>,
}

/// The snapshots of one test's nodes.
#[derive(Default)]
pub(crate) struct RequestSnapshots {
    /// The last two snapshots for one request, possibly followed by the first snapshot for the next
    /// request.
    snapshots: Vec<RequestSnapshot>,
    /// `next` is when the next snapshot for the same request is due. `rested` is when the pause
    /// after the last snapshot ends. No snapshot is taken before `rested`, except for the second
    /// snapshot of a request.
    next: Option<Instant>,
    rested: Option<Instant>,
    /// The requests that need no snapshot, because they were not sent to a node or have been
    /// answered.
    ignored: HashSet<RequestId>,
    pub(crate) unchanged: Unchanged,
}

impl RequestSnapshots {
    /// Takes a snapshot if one is due. `connections` were read at time `now`; `read_again` reads
    /// their current state.
    pub(crate) fn update(
        &mut self,
        read_pids: &dyn Fn() -> Vec<u32>,
        (connections, now): (&[Tracked], Instant),
        read_again: impl Fn() -> (Vec<Tracked>, Instant),
    ) {
        let mut requests: Vec<_> = requests(connections).collect();
        self.ignored
            .retain(|ignored| requests.iter().any(|(id, _)| id == ignored));
        let last = self
            .snapshots
            .last()
            .and_then(|snapshot| requests.iter().find(|(id, _)| *id == snapshot.reason))
            .copied();
        // The test may fail for an abandoned request at any later time.
        if last.is_some_and(|(_, seen)| {
            seen.at + KEPT < now && seen.request.status == Status::Answered
        }) {
            self.snapshots.clear();
        }
        // If the client has abandoned the request of the last snapshot, the test is probably about
        // to fail. The failure report needs that request's snapshots, so do not let an older
        // request replace them.
        let abandoned = last.filter(|(_, seen)| {
            seen.at < now && now <= seen.at + KEPT && seen.request.status != Status::Answered
        });
        let abandoned = abandoned
            .filter(|_| !self.snapshots.is_empty())
            .map(|(_, seen)| seen.request.sent_at);
        requests.retain(|(id, seen)| {
            let is_newer = abandoned.is_none_or(|sent_at| seen.request.sent_at > sent_at);
            seen.at == now && seen.age() >= UNANSWERED && is_newer && !self.ignored.contains(id)
        });
        // It takes two snapshots to show progress. So a request's second snapshot has priority, and
        // is taken without a pause.
        let is_single = self.snapshots.len() % 2 == 1;
        let completes = |id: RequestId| is_single && last.is_some_and(|(reason, _)| reason == id);
        sort::by_key(&mut requests, |(id, seen)| {
            std::cmp::Reverse((completes(*id), seen.request.status, seen.request.sent_at))
        });
        if requests.is_empty() {
            return;
        }
        let (pids, mut sockets) = (read_pids(), None);
        for (reason, seen) in requests {
            let is_repeated = last.is_some_and(|(id, _)| id == reason);
            let due = self.rested.max(self.next.filter(|_| is_repeated));
            if !completes(reason) && due.is_some_and(|due| now < due) {
                return;
            }
            let status = seen.request.status;
            let may_copy = status != Status::Answered
                || pids.iter().any(|pid| trace_setting(*pid) == Some(true));
            let read = || Sockets::of_all(&pids);
            let server = may_copy
                .then(|| sockets.get_or_insert_with(read))
                .and_then(|all| server(all, reason.0));
            let Some((server, sockets)) = server.and_then(|server| Some((server, sockets.take()?)))
            else {
                self.ignored.insert(reason);
                continue;
            };
            self.unchanged.update(pids.iter().copied());
            let mut snapshot = RequestSnapshot {
                at: now,
                reason,
                status,
                sockets,
                memories: HashMap::new(),
            };
            // Copy the node that received the request first, before the other nodes use up the
            // memory budget.
            for pid in
                std::iter::once(server).chain(pids.iter().copied().filter(|pid| *pid != server))
            {
                snapshot
                    .memories
                    .extend(self.copy(pid, status, reason).map(|memory| (pid, memory)));
            }
            let (connections, after) = read_again();
            self.rested = Some(after + ((after - now) * TIMES_COST).min(LONGEST_REST));
            // Keep the snapshot only if the request is still pending. If the request has ended, the
            // server may have dropped its handler while the heap was being copied.
            if self::requests(&connections)
                .any(|(id, it)| (id, it.at) == (reason, after) && it.request.status >= status)
            {
                self.next = Some(after + seen.age() / PART_OF_AGE);
                self.add(snapshot);
            }
            return;
        }
    }

    fn add(&mut self, snapshot: RequestSnapshot) {
        let kept = match &self.snapshots[..] {
            [.., last] if last.reason == snapshot.reason => {
                self.snapshots.len() - 1..self.snapshots.len()
            }
            [first, second, ..] if first.reason == second.reason => 0..2,
            _ => 0..0,
        };
        self.snapshots = self.snapshots.drain(kept).chain([snapshot]).collect();
    }

    /// Copies a node's heap. Returns `None` if the node needs no copy, and `Some(None)` if the copy
    /// does not fit in the budget.
    fn copy(&mut self, pid: u32, status: Status, reason: RequestId) -> Option<Option<Arc<Memory>>> {
        let (ceiling, memory) = (ceiling(status, trace_setting(pid))?, Memory::of(pid).ok()?);
        let earlier = self
            .snapshots
            .iter()
            .rev()
            .find_map(|snapshot| snapshot.memories.get(&pid)?.clone());
        // Check the budget before calling `cancels_requests`, because that function loads the
        // server's symbols, which also takes memory.
        let room = if earlier.is_some() && budget::left(budget::TOTAL) > 0 {
            ceiling
        } else {
            budget::left(ceiling)
        };
        if memory.size() > room.min(LIMIT) {
            return Some(None);
        }
        if !cancels_requests(pid) {
            return None;
        }
        let copy = memory.copied(ceiling, earlier.as_deref()).or_else(|| {
            // Free memory by dropping all snapshots except the last one for this request, and then
            // retry.
            let last = self.snapshots.pop().filter(|last| last.reason == reason);
            let has_freed =
                !std::mem::replace(&mut self.snapshots, last.into_iter().collect()).is_empty();
            has_freed
                .then(|| Memory::of(pid).ok()?.copied(ceiling, earlier.as_deref()))
                .flatten()
        });
        Some(copy.map(Arc::new))
    }

    /// Whether there are heap copies for a request that the client has abandoned.
    pub(crate) fn has_abandoned(&self, connections: &[Tracked], now: Instant) -> bool {
        let Some(last) = self
            .snapshots
            .last()
            .filter(|last| !last.memories.is_empty())
        else {
            return false;
        };
        requests(connections).any(|(id, seen)| {
            id == last.reason && seen.at < now && seen.unanswered_since().is_some()
        })
    }

    /// Returns the state of the nodes during an unanswered request, if that request lasted into
    /// `period`.
    pub(crate) fn past(&self, connections: &[Tracked], period: &Range<Instant>) -> Option<Past> {
        let [older, newer] = self
            .snapshots
            .first_chunk()
            .filter(|[older, newer]| older.reason == newer.reason)?;
        let ((endpoint, _), Seen { request, .. }) = requests(connections)
            .find(|(id, seen)| *id == newer.reason && period.start < seen.until)?;
        let answered = (newer.status == Status::Unanswered && request.status == Status::Answered)
            .then(|| {
                (
                    endpoint.remote.port(),
                    newer.at.saturating_duration_since(request.sent_at),
                )
            });
        let memories = newer
            .memories
            .iter()
            .filter(|(pid, _)| cancels_requests(**pid))
            .map(|(pid, newer)| {
                let both = older
                    .memories
                    .get(pid)
                    .cloned()
                    .flatten()
                    .zip(newer.clone());
                (
                    *pid,
                    both.map_or(Earlier::NoRoom, |both| Earlier::Twice(both.into())),
                )
            });
        Some(Past {
            at: newer.at,
            answered,
            sockets: newer.sockets.clone(),
            memories: memories.collect(),
        })
    }
}

/// The last request of each connection.
fn requests(connections: &[Tracked]) -> impl Iterator<Item = (RequestId, Seen)> {
    connections
        .iter()
        .filter_map(|it| it.framed.map(|seen| ((it.endpoint, seen.request.id), seen)))
}

/// Returns the pid of the node that serves the other end of one of the test's connections.
fn server(sockets: &HashMap<u32, Sockets>, own: Endpoint) -> Option<u32> {
    sockets
        .iter()
        .find(|(_, sockets)| sockets.serves(own.other()))
        .map(|(pid, _)| *pid)
}

/// Returns the limit on the total size of all heap copies, which depends on the request's status.
/// Returns `None` if no copy should be taken. `trace` is the server's `PEER_TRACE` setting.
fn ceiling(status: Status, trace: Option<bool>) -> Option<u64> {
    match (status, trace) {
        (_, Some(false)) | (Status::Answered, None) => None,
        (_, Some(true)) | (Status::Unanswered, None) => Some(budget::TOTAL),
        (Status::Unclear, None) => Some(IN_DOUBT),
    }
}

/// The value of `PEER_TRACE` that a process was started with.
fn trace_setting(pid: u32) -> Option<bool> {
    let environment = ProcDir::for_pid(pid).read_strings("environ").ok()?;
    let value = environment
        .iter()
        .find_map(|variable| variable.strip_prefix(b"PEER_TRACE="))?;
    setting::parse_switch(&String::from_utf8_lossy(value)).ok()
}

fn cancels_requests(pid: u32) -> bool {
    ProcDir::for_pid(pid)
        .open_executable()
        .ok()
        .and_then(|file| Module::of(&file))
        .is_some_and(Module::has_hyper)
}
