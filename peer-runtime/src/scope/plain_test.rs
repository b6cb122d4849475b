//! What a scope has to infer, because a plain test does not declare it: for which test a thread
//! works, and which drops are the test's teardown. The same rules apply to a `#[peer_test]` that
//! uses pools or guards.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use tokio::sync::oneshot;

use crate::state::pool_thread::PoolThread;
use crate::verdicts::teardown::TeardownTracker;

/// How long an ending test waits for its threads to exit. A time-out attribute does not join its
/// thread, which is therefore still exiting.
const THREAD_EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the end of a peer waits for its last lines to be forwarded.
const OUTPUT_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Begins a flush without blocking. The channel closes once the lines so far have been forwarded.
type OutputFlush = Box<dyn Fn() -> oneshot::Receiver<()> + Send + Sync>;

#[derive(Default)]
pub(super) struct PlainTestState {
    /// The threads that have used the scope while they may have been working for another test.
    pool_threads: Mutex<Vec<PoolThread>>,
    has_disowned_threads: AtomicBool,
    keeps_resources_until_exit: AtomicBool,
    /// Set if the peers' output is forwarded into the output that libtest captures.
    output_flush: OnceLock<OutputFlush>,
    pub(super) teardown: TeardownTracker,
}

impl PlainTestState {
    /// Records `thread` in place of an earlier record of it. Also forgets the threads that have
    /// exited.
    pub(super) fn add_pool_thread(&self, thread: Option<PoolThread>) {
        let Some(thread) = thread else { return };
        let mut threads = self.pool_threads.lock();
        threads.retain(|known| known.is_alive() && !known.is_same_thread(&thread));
        threads.push(thread);
    }

    /// Disowns the test's threads, and waits briefly for the pool threads to exit. Returns whether
    /// any of those is still alive.
    pub(super) async fn disown_threads(&self) -> bool {
        self.has_disowned_threads.store(true, Ordering::SeqCst);
        let threads = std::mem::take(&mut *self.pool_threads.lock());

        let deadline = Deadline::after(THREAD_EXIT_TIMEOUT);
        for thread in &threads {
            io_thread::within(deadline, thread.wait_for_exit()).await;
        }
        threads.iter().any(PoolThread::is_alive)
    }

    pub(super) fn has_disowned_threads(&self) -> bool {
        self.has_disowned_threads.load(Ordering::SeqCst)
    }

    pub(super) fn set_output_flush(&self, flush: OutputFlush) {
        self.output_flush.get_or_init(|| flush);
    }

    /// Waits until libtest has captured the lines that have been read so far.
    pub(super) async fn flush_output(&self) {
        if let Some(begin_flush) = self.output_flush.get() {
            io_thread::within(Deadline::after(OUTPUT_FLUSH_TIMEOUT), begin_flush()).await;
        }
    }

    /// Makes the directory and the ports last until the process exits.
    pub(super) fn keep_resources_until_exit(&self) {
        self.keeps_resources_until_exit
            .store(true, Ordering::SeqCst);
    }

    pub(super) fn keeps_resources_until_exit(&self) -> bool {
        self.keeps_resources_until_exit.load(Ordering::SeqCst)
    }
}
