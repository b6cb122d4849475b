//! Keeps what a thread of a pool has taken from a scope, when the test that started the pool ends.
//! See [`Loan`].
//!
//! If the thread outlives its test, the loan lasts until the tests that were running have ended.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;

use super::survivors;
use crate::control::boot::Start;
use crate::options::StartOptions;
use crate::scope::handle::Scope;
use crate::state::handle::Membership;
use crate::state::loan::Loan;

/// How long an ending test waits for its threads to exit. A time-out attribute does not join its
/// thread, which is therefore still exiting.
const THREADS_EXIT: Duration = Duration::from_millis(500);

/// How long an ending test waits for the starts that its threads may be running for other tests.
const STARTS: Duration = Duration::from_secs(30);

impl Scope {
    /// Whether the threads that the test has started still belong to this scope.
    pub fn has_threads(&self) -> bool {
        !self.has_ended() && !self.0.loans.is_closing.load(Ordering::SeqCst)
    }

    /// Starts a linked peer.
    pub(crate) fn start_on_loan(
        &self,
        options: StartOptions,
        label: Option<Arc<str>>,
        loan: Option<Loan>,
    ) -> Start {
        let start = self.start(
            options,
            Membership {
                linked: true,
                label,
                loan: loan.clone(),
            },
        );
        if loan.is_none() {
            return start;
        }
        self.0.loans.add(loan);
        survivors::register(self);
        let peers = Arc::clone(&self.0.peers);
        Start::new(async move {
            let _starting = peers.starting();
            start.await
        })
    }

    /// Lets the peers that other tests may be using outlive this scope, until those tests have
    /// ended. Returns their names.
    pub(crate) async fn spare_loans(&self) -> Vec<Arc<str>> {
        self.0.loans.is_closing.store(true, Ordering::SeqCst);
        let (mut open, deadline) = (
            std::mem::take(&mut *self.0.loans.open.lock()),
            Deadline::after(THREADS_EXIT),
        );
        for loan in &open {
            io_thread::within(deadline, loan.threads_ended()).await;
        }
        open.retain(Loan::has_thread);
        if !open.is_empty() {
            self.0.loans.outlast_test.store(true, Ordering::SeqCst);
            io_thread::within(Deadline::after(STARTS), self.0.peers.started()).await;
        }
        let spared = self.0.peers.spare_loans();
        if !open.is_empty() || !spared.is_empty() {
            survivors::register(self);
        }
        for (name, loan) in spared.clone() {
            let peers = Arc::clone(&self.0.peers);
            io_thread::spawn(async move {
                loan.other_tests_ended().await;
                let is_free = |peer: &crate::scope::peers::Survivor| {
                    peer.current.identity.name == name && !peer.is_held
                };
                peers
                    .survivors()
                    .into_iter()
                    .filter(is_free)
                    .for_each(|peer| peer.current.life.end_with_scope());
            });
        }
        spared.into_iter().map(|(name, _)| name).collect()
    }
}
