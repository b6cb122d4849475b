//! A thread that a test has started may be part of a pool, and work for another test. What such a
//! thread takes from the scope of its test is then only on loan: it must last until the other test
//! has ended.

use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;
use tokio::sync::watch;

/// Closes when a thread or a test has ended.
pub type LifetimeWatch = watch::Receiver<()>;

/// The circumstances in which a thread took a peer, the directory or a port from the scope that it
/// had inherited.
#[derive(Clone, Debug)]
pub struct ThreadLoan {
    /// The chain of threads that leads from the test to the borrowing thread, which comes last. Any
    /// of them may belong to a pool.
    pub threads: Vec<LifetimeWatch>,
    /// The other tests that were running.
    pub other_tests: Vec<LifetimeWatch>,
}

impl ThreadLoan {
    /// Waits until the threads have exited. A thread of a pool outlives the test.
    pub(crate) async fn wait_for_threads(&self) {
        wait_for_all(&self.threads).await;
    }

    pub(crate) fn has_live_thread(&self) -> bool {
        // `has_changed` fails once the channel has closed.
        self.threads
            .iter()
            .any(|thread| thread.has_changed().is_ok())
    }

    fn is_of_same_thread(&self, other: &Self) -> bool {
        match (self.threads.last(), other.threads.last()) {
            (Some(thread), Some(other_thread)) => thread.same_channel(other_thread),
            _ => false,
        }
    }

    pub(crate) async fn wait_for_other_tests(&self) {
        wait_for_all(&self.other_tests).await;
    }
}

async fn wait_for_all(lifetimes: &[LifetimeWatch]) {
    for lifetime in lifetimes {
        // Nothing is ever sent, so the wait ends when the sender is dropped.
        let _ = lifetime.clone().changed().await;
    }
}

/// The loans of one scope.
#[derive(Default)]
pub(crate) struct ThreadLoans {
    /// One loan for each thread.
    pub(crate) open: Mutex<Vec<ThreadLoan>>,
    /// Whether the scope has begun to end its loans. The test's threads then no longer belong to
    /// it.
    pub(crate) is_closing: AtomicBool,
    /// Whether the directory and the ports must last until the process exits.
    pub(crate) outlast_test: AtomicBool,
}

impl ThreadLoans {
    /// Records `loan` in place of an earlier loan of its thread. Also forgets the loans whose
    /// threads have all exited.
    pub(crate) fn add(&self, loan: Option<ThreadLoan>) {
        let Some(loan) = loan else { return };
        let mut open = self.open.lock();
        open.retain(|known| known.has_live_thread() && !known.is_of_same_thread(&loan));
        open.push(loan);
    }

    pub(crate) fn outlast_test(&self) -> bool {
        self.outlast_test.load(Ordering::SeqCst)
    }
}
