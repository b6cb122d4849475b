//! The threads for async closures and objects, which need not be `Send`.
//!
//! Each thread runs a `LocalSet`, with the timers and the sockets of the node's runtime. An object
//! or a call *leases* a thread for as long as it lasts. It gets a thread of its own if possible, so
//! that even code that blocks holds up nothing else. For that reason, a thread also stays in use
//! while tasks that were started with `spawn_local` remain on it. An unused thread waits for the
//! next lease, and never ends.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use peer_base::os;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use super::{async_runtime, local_executor};

/// If this many threads are in use, further leases share them.
const MAX_THREADS: usize = 256;

/// Work for a thread. It has a lease, which the thread keeps until it has no tasks left.
struct Job {
    work: Box<dyn FnOnce() + Send>,
    lease: ThreadLease,
}

pub(super) struct LocalThread {
    jobs: mpsc::UnboundedSender<Job>,
    /// Whether the thread is in a closure or a destructor, and so may not take a job for a long time.
    is_busy: AtomicBool,
}

/// Each clone counts as one user of the thread.
pub(super) type ThreadLease = Arc<LocalThread>;

static THREADS: Mutex<Vec<ThreadLease>> = Mutex::new(Vec::new());

/// Leases an unused thread, a new one, or else the one with the fewest users.
pub(super) fn lease() -> Result<ThreadLease, String> {
    let mut threads = THREADS.lock();
    if let Some(unused) = threads.iter().find(|thread| !is_leased(thread)) {
        return Ok(Arc::clone(unused));
    }

    if threads.len() >= MAX_THREADS
        && let Some(shared) = threads.iter().min_by_key(|it| Arc::strong_count(it))
    {
        return Ok(Arc::clone(shared));
    }

    let started = Arc::new(LocalThread::start()?);
    threads.push(Arc::clone(&started));
    Ok(started)
}

/// The leased threads that would take a job at once.
pub(super) fn waiting() -> Vec<ThreadLease> {
    let threads = THREADS.lock();
    let waiting = threads
        .iter()
        .filter(|thread| is_leased(thread) && !thread.is_busy.load(Ordering::Relaxed));
    waiting.cloned().collect()
}

fn is_leased(thread: &ThreadLease) -> bool {
    // One reference is that of `THREADS`.
    Arc::strong_count(thread) > 1
}

impl LocalThread {
    fn start() -> Result<Self, String> {
        let runtime = async_runtime::get_or_start()?;
        let (jobs, queue) = mpsc::unbounded_channel();

        let run_jobs = move || {
            os::install_signal_stack();
            let _entered = runtime.enter();
            local_executor::run(serve(queue));
        };
        threads::spawn_for_calls("peer-closure", run_jobs)
            .map_err(|error| format!("the node cannot start a thread for the call: {error}"))?;

        Ok(Self {
            jobs,
            is_busy: AtomicBool::new(false),
        })
    }

    /// Runs `work` on the thread, after all earlier jobs. It may call `spawn_local`.
    pub(super) fn run(self: &Arc<Self>, work: impl FnOnce() + Send + 'static) {
        let job = Job {
            work: Box::new(work),
            lease: Arc::clone(self),
        };
        // The send cannot fail, because the thread never ends.
        let _ = self.jobs.send(job);
    }

    /// Calls `work`, which must not panic, and marks the thread as busy meanwhile.
    pub(super) fn while_busy<T>(&self, work: impl FnOnce() -> T) -> T {
        self.is_busy.store(true, Ordering::Relaxed);
        let result = work();
        self.is_busy.store(false, Ordering::Relaxed);
        result
    }
}

/// Runs the jobs of this thread, and the tasks that they spawn. Never completes.
async fn serve(mut jobs: mpsc::UnboundedReceiver<Job>) {
    let mut tasks = LocalSet::new();
    let mut lease_of_tasks = None;

    poll_fn(|cx| {
        while let Poll::Ready(Some(job)) = jobs.poll_recv(cx) {
            let _entered = tasks.enter();
            (job.work)();
            lease_of_tasks = Some(job.lease);
        }

        // A `LocalSet` is ready whenever it has no tasks, and can then get new ones.
        if Pin::new(&mut tasks).poll(cx).is_ready() {
            drop(lease_of_tasks.take());
        }
        Poll::Pending
    })
    .await
}
