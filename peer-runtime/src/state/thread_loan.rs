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
    /// The thread that has taken it, after the threads through which it descends from the test. Any
    /// of them may be a pool.
    pub threads: Vec<LifetimeWatch>,
    /// The other tests that were running.
    pub other_tests: Vec<LifetimeWatch>,
}

impl ThreadLoan {
    /// Waits until the threads have exited. That of a pool outlives the test.
    pub(crate) async fn wait_for_threads(&self) {
        wait_for_all(&self.threads).await;
    }

    pub(crate) fn has_live_thread(&self) -> bool {
        self.threads
            .iter()
            .any(|thread| thread.has_changed().is_ok())
    }

    fn is_of_same_thread(&self, other: &Self) -> bool {
        self.threads
            .last()
            .zip(other.threads.last())
            .is_some_and(|(own, other)| own.same_channel(other))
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
    pub(crate) is_closing: AtomicBool,
    /// Whether the directory and the ports must last until the process exits.
    pub(crate) outlast_test: AtomicBool,
}

impl ThreadLoans {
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
