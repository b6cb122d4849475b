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
    /// The thread that has taken it.
    pub thread: Lifetime,
    /// The other tests that were running.
    pub other_tests: Vec<Lifetime>,
}

impl Loan {
    /// Waits until the thread has exited. That of a pool outlives the test.
    pub(crate) async fn thread_ended(&self) {
        ended(&self.thread).await;
    }

    pub(crate) fn has_thread(&self) -> bool {
        self.thread.has_changed().is_ok()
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
    /// One loan for each thread.
    pub(crate) open: Mutex<Vec<Loan>>,
    pub(crate) is_closing: AtomicBool,
    /// Whether the directory and the ports must last until the process exits.
    pub(crate) outlast_test: AtomicBool,
}

impl Loans {
    pub(crate) fn add(&self, loan: Option<Loan>) {
        let Some(loan) = loan else { return };
        let mut open = self.open.lock();
        open.retain(|known| known.has_thread() && !known.thread.same_channel(&loan.thread));
        open.push(loan);
    }

    pub(crate) fn outlast_test(&self) -> bool {
        self.outlast_test.load(Ordering::SeqCst)
    }
}
