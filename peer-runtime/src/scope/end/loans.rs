//! Keeps what a thread of a pool has taken from a scope, when the test that started the pool ends.
//! See [`ThreadLoan`].
//!
//! If the thread outlives its test, the loan lasts until the tests that were running have ended.
//!
//! A *loan* records that a thread of one test has taken a peer, a port or the directory while other
//! tests were running. The thread may have been working for any of them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;

use super::survivors;
use crate::control::boot::Start;
use crate::options::StartOptions;
use crate::scope::handle::Scope;
use crate::scope::peers::{LoanedPeer, ScopePeers};
use crate::state::handle::ScopeMembership;
use crate::state::thread_loan::ThreadLoan;

/// How long an ending test waits for its threads to exit. A time-out attribute does not join its
/// thread, which is therefore still exiting.
const THREAD_EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long an ending test waits for the starts that its threads may be running for other tests.
const PENDING_STARTS_TIMEOUT: Duration = Duration::from_secs(30);

impl Scope {
    /// Whether the threads that the test has started still belong to this scope. They no longer do
    /// once the scope has ended or begun to end its loans: a thread that still runs has then
    /// outlived its test.
    pub fn owns_spawned_threads(&self) -> bool {
        !self.has_ended() && !self.0.loans.is_closing.load(Ordering::SeqCst)
    }

    /// Starts a linked peer. With a `loan`, the peer may outlive this scope.
    pub(crate) fn start_linked(
        &self,
        options: StartOptions,
        label: Option<Arc<str>>,
        loan: Option<ThreadLoan>,
    ) -> Start {
        let membership = ScopeMembership {
            linked: true,
            label,
            loan: loan.clone(),
        };
        let start = self.start(options, membership);
        if loan.is_none() {
            return start;
        }

        // The peer may be meant for another test, so the end of this scope must wait for its start.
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
        let has_open_loans = self.close_loans().await;
        if has_open_loans {
            // Keep the directory and the ports, and let the starts for other tests finish.
            self.0.loans.outlast_test.store(true, Ordering::SeqCst);
            let deadline = Deadline::after(PENDING_STARTS_TIMEOUT);
            io_thread::within(deadline, self.0.peers.wait_for_pending_starts()).await;
        }

        let loaned_peers = self.0.peers.keep_loaned_peers_alive();
        // The reports of other tests and the exit handler find the scope through this list.
        if has_open_loans || !loaned_peers.is_empty() {
            survivors::register(self);
        }

        let mut names = Vec::new();
        for loaned in loaned_peers {
            names.push(Arc::clone(&loaned.name));
            io_thread::spawn(end_after_loan(Arc::clone(&self.0.peers), loaned));
        }
        names
    }

    /// Disowns the test's threads, and waits briefly for those with a loan to exit. Returns whether
    /// any of those is still alive.
    async fn close_loans(&self) -> bool {
        self.0.loans.is_closing.store(true, Ordering::SeqCst);
        let loans = std::mem::take(&mut *self.0.loans.open.lock());

        let deadline = Deadline::after(THREAD_EXIT_TIMEOUT);
        for loan in &loans {
            io_thread::within(deadline, loan.wait_for_threads()).await;
        }
        loans.iter().any(ThreadLoan::has_live_thread)
    }
}

/// Ends a peer once the tests that may be using it have ended, unless a handle to it is left.
async fn end_after_loan(peers: Arc<ScopePeers>, loaned: LoanedPeer) {
    loaned.loan.wait_for_other_tests().await;

    for peer in peers.survivors() {
        if peer.incarnation.identity.name == loaned.name && !peer.is_held {
            peer.incarnation.lifecycle.end_with_scope();
        }
    }
}
