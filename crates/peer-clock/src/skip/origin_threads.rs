//! Lets the test's own threads make the calls and the requests that it has just begun.
//!
//! After `tokio::spawn(node.call(..))` or `thread::spawn`, the node knows nothing of the call yet,
//! and would seem to rest. But the thread that is to send the call has been woken. So a skip first
//! gives a turn to each thread of this process that is not asleep.

use std::time::Duration;

use peer_base::os::procfs::{ProcDir, RunState};

use crate::formula::{MILLISECOND, Nanos, SECOND};
use crate::os::time;

/// The processor time of one turn. It is short, because the thread may belong to another test.
const TURN: Nanos = 10 * MILLISECOND;
/// A thread may hand the work to another one, as the workers of a runtime do.
const ROUNDS: usize = 2;
/// The real time of one round, for a thread that gets no processor or is stuck in the kernel.
const ROUND_LIMIT: Nanos = 2 * SECOND;

struct Turn {
    tid: u32,
    /// The thread's processor time at which its turn is over.
    cpu_limit: Nanos,
}

pub(super) fn give_turns() {
    let own_tid = rustix::thread::gettid()
        .as_raw_nonzero()
        .get()
        .cast_unsigned();

    for _ in 0..ROUNDS {
        let mut turns = Vec::new();
        for tid in ProcDir::Own.threads() {
            if tid != own_tid && is_awake(tid) {
                let cpu_limit = time::own_thread_cpu_time(tid) + TURN;
                turns.push(Turn { tid, cpu_limit });
            }
        }

        let began = time::monotonic();
        while !turns.is_empty() {
            let waited = time::monotonic() - began;
            if waited > ROUND_LIMIT {
                return;
            }
            // No event tells that a thread has gone to sleep.
            std::thread::park_timeout(Duration::from_nanos(waited as u64 / 16));
            turns.retain(|turn| {
                is_awake(turn.tid) && time::own_thread_cpu_time(turn.tid) < turn.cpu_limit
            });
        }
    }
}

fn is_awake(tid: u32) -> bool {
    let state = ProcDir::Own
        .thread(tid)
        .stat()
        .ok()
        .and_then(|stat| stat.state());
    !matches!(state, None | Some(RunState::Sleeping | RunState::Ended))
}
