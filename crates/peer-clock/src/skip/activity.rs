//! Looks at the threads of one node, to learn whether they all wait.

use peer_base::os::processes;
use peer_base::os::procfs::{ProcDir, RunState};

use crate::deadlines::node_threads::{ThreadsByProcess, blocked_call};
use crate::formula::Nanos;
use crate::os::time;
use crate::state::SharedClock;

/// What the processes of one clock were doing at the last look.
#[derive(Clone)]
pub(crate) struct NodeActivity<'a> {
    pub(crate) clock: &'a SharedClock,
    pub(crate) processes: ThreadsByProcess,
    /// The processor time of all those processes.
    pub(crate) cpu_time: Nanos,
    /// The threads that were in no wait.
    pub(crate) awake_threads: Vec<AwakeThread>,
}

#[derive(Clone)]
pub(crate) struct AwakeThread {
    pub(crate) tid: u32,
    /// Whether a signal has stopped the thread outside of a system call.
    is_paused: bool,
}

impl<'a> NodeActivity<'a> {
    /// Lists the node's threads, but does not look at them yet.
    pub(crate) fn new(clock: &'a SharedClock) -> Self {
        Self {
            clock,
            processes: clock.list_processes(),
            cpu_time: 0,
            awake_threads: Vec::new(),
        }
    }

    /// Looks at each thread, and returns whether the node rests.
    pub(crate) fn look(&mut self) -> bool {
        let was_served = self.are_calls_served() && self.clock.tracer_requests.are_finished();

        self.awake_threads.clear();
        for (&pid, tids) in &self.processes {
            for &tid in tids {
                let is_only_thread = tids.len() == 1;
                self.awake_threads
                    .extend(look_at_thread(pid, tid, is_only_thread));
            }
        }
        let has_other_threads = self.refresh_threads();

        was_served
            && !has_other_threads
            && self.are_calls_served()
            && self.awake_threads.iter().all(|thread| thread.is_paused)
    }

    /// Lists the node's threads again, and returns whether the list has changed.
    fn refresh_threads(&mut self) -> bool {
        let cpu_time = self.processes.keys().copied().map(time::cpu_time).sum();
        if cpu_time == self.cpu_time {
            // A node that has not run cannot have started a thread.
            return false;
        }
        self.cpu_time = cpu_time;

        let processes = self.clock.list_processes();
        let has_changed = processes != self.processes;
        self.processes = processes;
        has_changed
    }

    pub(crate) fn has_rested_since_last_look(&self) -> bool {
        let mut later = self.clone();
        let rests = later.look();
        rests && later.cpu_time == self.cpu_time
    }

    /// Whether no system call of the node is suspended. The thread of such a call seems to be
    /// asleep, although it waits only for its clock or its disk.
    pub(crate) fn are_calls_served(&self) -> bool {
        let listener = self.clock.state.lock().listener.upgrade();
        listener.is_none_or(|listener| listener.is_idle())
    }
}

/// Returns `None` if the thread has ended, or is in a wait.
fn look_at_thread(pid: u32, tid: u32, is_only_thread: bool) -> Option<AwakeThread> {
    let is_paused = match ProcDir::Task(pid, tid).stat().ok()?.state()? {
        // The parent of a traced process learns of its end only after the tracer.
        RunState::Ended if is_only_thread && processes::is_traced(pid) => false,
        RunState::Sleeping if is_runnable(tid) => false,
        RunState::Sleeping | RunState::Ended => return None,
        RunState::Traced => peer_inspect::is_stopped(pid),
        state => state == RunState::Stopped,
    };

    if is_paused && blocked_call(tid).is_some() {
        return None;
    }
    Some(AwakeThread { tid, is_paused })
}

/// Whether a thread whose state is "sleeping" only waits for a processor. The kernel sets that
/// state before it checks whether a call such as `wait4` must block, and may preempt the thread in
/// between. The file `syscall` names a call only if the thread has left the run queue.
fn is_runnable(tid: u32) -> bool {
    let call = ProcDir::Task(tid, tid).read_text("syscall");
    call.is_ok_and(|text| text.starts_with("running"))
}
