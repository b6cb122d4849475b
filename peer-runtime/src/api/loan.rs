//! A thread that a test has started may be part of a pool, and work for another test. What such a thread takes from the
//! scope of its test is then only on loan: it must last until the other test has ended.

use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;
use tokio::sync::watch;

/// Closes when a thread or a test has ended.
pub type Lifetime = watch::Receiver<()>;

/// The circumstances in which a thread took a peer, the directory or a port from the scope that it had inherited.
#[derive(Clone, Debug)]
pub struct Loan {
    /// The thread that the test itself has started, together with the descendants of that thread.
    pub threads: Lifetime,
    /// The other tests that were running.
    pub other_tests: Vec<Lifetime>,
}

impl Loan {
    /// Waits until the threads have exited. Those of a pool outlive the test.
    pub(crate) async fn threads_ended(&self) {
        ended(&self.threads).await;
    }

    pub(crate) fn has_threads(&self) -> bool {
        self.threads.has_changed().is_ok()
    }

    pub(crate) async fn other_tests_ended(&self) {
        for test in &self.other_tests {
            ended(test).await;
        }
    }
}

async fn ended(lifetime: &Lifetime) {
    // Nothing is ever sent, so the wait ends when the sender is dropped.
    let _ = lifetime.clone().changed().await;
}

/// The loans of one scope.
#[derive(Default)]
pub(crate) struct Loans {
    /// One loan for each group of threads.
    pub(crate) open: Mutex<Vec<Loan>>,
    pub(crate) is_closing: AtomicBool,
    /// Whether the directory and the ports must last until the process exits.
    pub(crate) outlast_test: AtomicBool,
}

impl Loans {
    pub(crate) fn add(&self, loan: Option<Loan>) {
        let Some(loan) = loan else { return };
        let mut open = self.open.lock();
        open.retain(|known| known.has_threads() && !known.threads.same_channel(&loan.threads));
        open.push(loan);
    }

    pub(crate) fn outlast_test(&self) -> bool {
        self.outlast_test.load(Ordering::SeqCst)
    }
}
