//! Keeps what a thread of a pool has taken from a scope, when the test that started the pool ends.
//! See [`ThreadLoan`].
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
use crate::state::handle::ScopeMembership;
use crate::state::thread_loan::ThreadLoan;

/// How long an ending test waits for its threads to exit. A time-out attribute does not join its
/// thread, which is therefore still exiting.
const THREAD_EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long an ending test waits for the starts that its threads may be running for other tests.
const PENDING_STARTS_TIMEOUT: Duration = Duration::from_secs(30);

impl Scope {
    /// Whether the threads that the test has started still belong to this scope.
    pub fn owns_spawned_threads(&self) -> bool {
        !self.has_ended() && !self.0.loans.is_closing.load(Ordering::SeqCst)
    }

    /// Starts a linked peer.
    pub(crate) fn start_linked(
        &self,
        options: StartOptions,
        label: Option<Arc<str>>,
        loan: Option<ThreadLoan>,
    ) -> Start {
        let start = self.start(
            options,
            ScopeMembership {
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
            let _starting = peers.track_start();
            start.await
        })
    }

    /// Lets the peers that other tests may be using outlive this scope, until those tests have
    /// ended. Returns their names.
    pub(crate) async fn keep_loaned_peers_alive(&self) -> Vec<Arc<str>> {
        self.0.loans.is_closing.store(true, Ordering::SeqCst);
        let (mut open, deadline) = (
            std::mem::take(&mut *self.0.loans.open.lock()),
            Deadline::after(THREAD_EXIT_TIMEOUT),
        );
        for loan in &open {
            io_thread::within(deadline, loan.wait_for_threads()).await;
        }
        open.retain(ThreadLoan::has_live_thread);
        if !open.is_empty() {
            self.0.loans.outlast_test.store(true, Ordering::SeqCst);
            io_thread::within(
                Deadline::after(PENDING_STARTS_TIMEOUT),
                self.0.peers.wait_for_pending_starts(),
            )
            .await;
        }
        let spared = self.0.peers.keep_loaned_peers_alive();
        if !open.is_empty() || !spared.is_empty() {
            survivors::register(self);
        }
        for (name, loan) in spared.clone() {
            let peers = Arc::clone(&self.0.peers);
            io_thread::spawn(async move {
                loan.wait_for_other_tests().await;
                let is_free = |peer: &crate::scope::peers::ScopedProcess| {
                    peer.incarnation.identity.name == name && !peer.is_held
                };
                peers
                    .survivors()
                    .into_iter()
                    .filter(is_free)
                    .for_each(|peer| peer.incarnation.lifecycle.end_with_scope());
            });
        }
        spared.into_iter().map(|(name, _)| name).collect()
    }
}
