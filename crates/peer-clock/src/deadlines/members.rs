//! The threads and processes of a node. A thread becomes known by its first intercepted call.

use std::collections::{BTreeMap, HashMap, HashSet};

use peer_base::os::processes;
use peer_base::os::procfs::{ProcDir, ProcStat};

use super::waits::Wait;
use crate::formula::SECOND;
use crate::os::time;

/// The threads of each process.
pub(crate) type Processes = BTreeMap<u32, Vec<u32>>;

#[derive(Default)]
pub(crate) struct Members {
    pub(crate) threads: HashMap<u32, Thread>,
    /// The number of threads at which the ended ones are removed next.
    capacity: usize,
}

#[derive(Default)]
pub(crate) struct Thread {
    /// A time since the boot at which the thread was alive, which tells it from a later one with
    /// the same id.
    seen: i64,
    /// The last timed wait, which may be over.
    pub(crate) wait: Option<Wait>,
    /// Whether the thread ran during a skip, and so may have computed its next time-out from the
    /// earlier time.
    pub(crate) is_outdated: bool,
}

impl Members {
    pub(crate) fn note(&mut self, tid: u32) -> &mut Thread {
        if self.threads.len() > self.capacity {
            self.threads.retain(|tid, thread| thread.is_alive(*tid));
            self.capacity = 2 * self.threads.len() + 64;
        }
        let thread = self.threads.entry(tid).or_default();
        thread.seen = time::read(libc::CLOCK_BOOTTIME);
        thread
    }

    /// Returns the waits that are under way, among those that `is_wanted` selects.
    pub(crate) fn waits(
        &mut self,
        is_wanted: impl Fn(&Wait) -> bool,
    ) -> impl Iterator<Item = (u32, &mut Wait)> {
        self.threads.iter_mut().filter_map(move |(&tid, thread)| {
            let timed = thread.wait.as_ref().filter(|wait| is_wanted(wait))?.timed;
            let may_wait = match blocked_call(tid) {
                Some(call) => {
                    timed.is(call.0, call.1) || timed.is_wall() && timed.unlimited() == call
                }
                None => thread.is_alive(tid),
            };
            thread.wait.take_if(|_| !may_wait);
            Some((tid, thread.wait.as_mut()?))
        })
    }

    /// Returns the thread that has the number `id` in the pid namespace of `caller`, or `caller` if
    /// there is none.
    pub(crate) fn named_by(&mut self, caller: u32, id: u32) -> u32 {
        let ids = |tid| Some(ProcDir::Id(tid).status().ok()?.get("NSpid")?.to_owned());
        let Some(depth @ 1..) = ids(caller).map(|ids| ids.matches('\t').count()) else {
            return id;
        };
        let is_it = |tid: &u32| {
            ids(*tid).is_some_and(|ids| ids.split('\t').nth(depth) == Some(&id.to_string()))
        };
        self.processes()
            .into_values()
            .flatten()
            .find(is_it)
            .unwrap_or(caller)
    }

    /// Lists the processes of the known threads, and their descendants.
    pub(crate) fn processes(&mut self) -> Processes {
        let (mut all, mut found) = (Processes::new(), HashSet::new());
        self.threads.retain(|tid, thread| {
            let is_new = !found.contains(tid) && thread.is_alive(*tid);
            let mut pids = Vec::from_iter(is_new.then(|| processes::pid_of_thread(*tid)));
            while let Some(pid) = pids.pop() {
                for tid in ProcDir::Id(pid).threads().filter(|tid| found.insert(*tid)) {
                    all.entry(pid).or_default().push(tid);
                    pids.extend(ProcDir::Task(pid, tid).children().unwrap_or_default());
                }
            }
            is_new || found.contains(tid)
        });
        all
    }
}

impl Thread {
    fn is_alive(&self, tid: u32) -> bool {
        match ProcDir::Task(tid, tid).stat() {
            Ok(stat) => stat
                .number(ProcStat::START_TIME)
                .is_some_and(|ticks| ticks as i64 <= self.seen / (SECOND / 100)),
            Err(error) => !matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESRCH)),
        }
    }
}

/// Returns the system call in which a thread sleeps or is stopped, if that is known.
pub(crate) fn blocked_call(tid: u32) -> Option<(i64, [u64; 6])> {
    let text = ProcDir::Task(tid, tid).read_text("syscall").ok()?;
    let mut words = text.split(" 0x");
    let number = words.next()?.parse().ok()?;
    let args: Vec<_> = words
        .filter_map(|word| u64::from_str_radix(word, 16).ok())
        .collect();
    Some((number, *args.first_chunk()?))
}
