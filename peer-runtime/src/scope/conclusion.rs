//! The one function that ends a scope and judges its incidents, whoever owns the scope.
//!
//! The owner is an attempt of a test, a group, a plain test or the exit handler. It only decides where the returned
//! incidents are printed.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use peer_base::util::{io_thread, threads};
use peer_node::diag::error::Error;

use super::handle::Scope;
use super::handle::ending::unless_too_late;
use super::{root, survivors};
use crate::api::incident::Judged;
use crate::api::options::Crashes;
use crate::api::verdict::{Context, Judgement};
use crate::api::warning::Policy;

/// Why a scope ends.
pub enum Occasion<'a> {
    /// Its test or group has ended, for the reason `why`. The linked peers stop, and are killed once `too_late`
    /// completes.
    OwnerEnded { why: &'a str, too_late: Pin<Box<dyn Future<Output = ()> + Send + 'a>> },
    /// An executable with tests is exiting. All peers stop, including those that have outlived their test. Call
    /// [`Scope::prepare_last_stop`] first.
    RunEnded,
    /// The process is exiting, and leaves the peers to the keeper.
    Exit,
}

impl<'a> Occasion<'a> {
    pub fn without_deadline(why: &'a str) -> Self {
        Self::OwnerEnded { why, too_late: Box::pin(std::future::pending()) }
    }
}

/// The result of a scope.
#[derive(Default)]
pub struct Conclusion {
    /// The failures and the warnings, oldest first.
    pub incidents: Vec<Judged>,
    /// What the peers of the enclosing groups did during the scope. Those groups report it when they end.
    pub of_groups: Vec<Judged>,
    /// Set if the switch of the scope's network was lost.
    pub lost_network: Option<Error>,
}

impl Scope {
    /// Ends the scope, and returns each incident that the test did not ask for. It blocks the calling thread.
    pub fn conclude(&self, occasion: Occasion<'_>) -> Conclusion {
        let mut conclusion = Conclusion::default();
        let Occasion::OwnerEnded { why, mut too_late } = occasion else {
            match occasion {
                Occasion::RunEnded => io_thread::handle().block_on(self.stop_survivors()),
                _ => io_thread::handle().block_on(self.finish_crashes()),
            }
            return Conclusion { incidents: self.incidents().settle(|_| false), ..conclusion };
        };
        self.end_teardown();
        let on_loan =
            io_thread::handle().block_on(unless_too_late(&mut too_late, self.spare_loans())).unwrap_or_default();
        match self.network().report(false) {
            Ok(report) => report.doubts.into_iter().for_each(|doubt| drop(self.incidents().raise(doubt))),
            Err(error) => conclusion.lost_network = Some(error),
        }
        io_thread::handle().block_on(self.end_before(why, too_late));
        self.share_policy();
        for group in self.outer() {
            conclusion.of_groups.extend(group.incidents().judged(self.since(), Context::Test, Policy::default()));
        }
        // Another test may still read the end of a peer that outlives this scope, or allow its warning.
        let needed = self.needed_peers();
        let is_of = |names: &[Arc<str>], it: &Judged| names.iter().any(|name| Some(&**name) == it.incident.node());
        // The crash of a peer on loan may be that of another test, so it fails the run instead of this test.
        let waits = |it: &Judged| is_of(&on_loan, it) || it.verdict != Judgement::Fails(None) && is_of(&needed, it);
        conclusion.incidents = self.incidents().settle(waits);
        self.incidents().hand_over(root().incidents().policy());
        conclusion
    }

    /// Applies the policy of `test`, which began at `since`, to what the peers of this group have done meanwhile.
    pub fn adopt_policy(&self, test: &str, since: Instant, policy: Policy) {
        let crashes = if policy.crashes == Crashes::Ignore { Crashes::Ignore } else { Crashes::Fail };
        self.incidents().share(test, since, Policy { crashes, forbids_leaks: false, ..policy });
    }

    /// Applies what the test has decided also to what the peers that it shares did meanwhile.
    fn share_policy(&self) {
        let own = self.incidents().policy();
        if own == Policy::default() {
            return;
        }
        // The shared peers may have printed a report that has not been read yet.
        threads::block_on(io_thread::run(io_thread::arrived()));
        self.outer().iter().for_each(|group| group.adopt_policy(self.name(), self.since(), own));
        let allowed = Policy { allowed: own.allowed, ..Policy::default() };
        // The test may have nothing to do with these peers, so it must neither hide their crashes nor make them strict.
        for other in survivors::remaining_scopes().iter().filter(|_| own.allowed != 0) {
            other.incidents().share(self.name(), self.since(), allowed);
        }
    }
}
