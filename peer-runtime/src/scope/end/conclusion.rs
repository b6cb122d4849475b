//! The one function that ends a scope, whoever owns it, and the result that the owner of a test or
//! a group reports.

use std::sync::Arc;

use peer_base::util::io_thread;
use peer_node::diag::error::Error;

use super::sharing::is_among;
use crate::faults::network_session::NetworkDetail;
use crate::scope::handle::Scope;
use crate::scope::handle::stop::{StopCause, StopDeadlineFuture, no_deadline, run_until_deadline};
use crate::verdicts::incident::JudgedIncident;
use crate::verdicts::verdict::VerdictContext;
use crate::verdicts::warning::IncidentPolicy;

/// Why scopes end.
pub enum ScopeEndReason<'a> {
    /// Their test or group has ended, for the reason `why`. The linked peers stop, and are killed
    /// once `too_late` completes.
    OwnerEnded {
        why: &'a str,
        too_late: StopDeadlineFuture<'a>,
    },
    /// The linked peers stop for the reason `why`, while the test goes on.
    DuringTest { why: &'a str },
    /// An executable with tests is exiting. All peers stop, including those that have outlived
    /// their test.
    RunEnded,
    /// The process is exiting, and leaves the peers to the keeper.
    ProcessExit,
}

impl<'a> ScopeEndReason<'a> {
    /// Returns [`Self::OwnerEnded`] for an owner that sets no time limit of its own for the stop.
    pub fn without_deadline(why: &'a str) -> Self {
        Self::OwnerEnded {
            why,
            too_late: no_deadline(),
        }
    }
}

/// The result of a scope.
#[derive(Default)]
pub struct ScopeConclusion {
    /// The failures and the warnings, oldest first.
    pub incidents: Vec<JudgedIncident>,
    /// What the peers of the enclosing groups did during the scope. Those groups report it when
    /// they end.
    pub group_incidents: Vec<JudgedIncident>,
    /// Set if the switch of the scope's network was lost.
    pub lost_network: Option<Error>,
}

impl Scope {
    /// Ends these scopes, and waits until their peers are gone. The peers of one scope may depend
    /// on those of another, so they all stop in one order. Returns the names of the peers that stay
    /// because a pool thread may have started them for other tests.
    pub async fn end(scopes: &[&Self], reason: ScopeEndReason<'_>) -> Vec<Arc<str>> {
        match reason {
            ScopeEndReason::OwnerEnded { why, too_late } => {
                return Self::end_with_owner(scopes, why, too_late).await;
            }
            ScopeEndReason::DuringTest { why } => {
                Self::stop_peers(scopes, StopCause::ScopeEnded { why }, &mut no_deadline()).await;
            }
            ScopeEndReason::RunEnded => {
                Self::stop_peers(scopes, StopCause::RunEnded, &mut no_deadline()).await;
            }
            ScopeEndReason::ProcessExit => {
                for scope in scopes {
                    scope.wait_for_pending_crashes().await;
                }
            }
        }
        Vec::new()
    }

    /// Implements [`Self::end`] for [`ScopeEndReason::OwnerEnded`].
    async fn end_with_owner(
        scopes: &[&Self],
        why: &str,
        mut too_late: StopDeadlineFuture<'_>,
    ) -> Vec<Arc<str>> {
        let mut pool_peers = Vec::new();
        for scope in scopes {
            let names = run_until_deadline(&mut too_late, scope.keep_pool_peers_alive()).await;
            pool_peers.extend(names.unwrap_or_default());
        }

        Self::stop_peers(scopes, StopCause::ScopeEnded { why }, &mut too_late).await;

        for scope in scopes {
            // Once the peers of the groups are idle, this scope causes no further incident in them.
            for group in scope.enclosing_scopes() {
                run_until_deadline(&mut too_late, group.wait_until_peers_idle()).await;
            }
            // Record that the scope could use these peers, so that its policy counts for their
            // incidents.
            scope.record_sharing_at_end(&pool_peers).await;
        }
        pool_peers
    }

    /// Ends the scope of a test or a group, and returns each incident that it did not ask for. It
    /// blocks the calling thread.
    pub fn end_and_judge(
        &self,
        reason: ScopeEndReason<'_>,
        context: VerdictContext,
    ) -> ScopeConclusion {
        // The owner has returned, so the guards that it has just dropped were its teardown.
        self.end_teardown();
        let lost_network = self.raise_network_warnings().err();
        let pool_peers = io_thread::handle().block_on(Self::end(&[self], reason));

        let group_incidents = self
            .enclosing_scopes()
            .iter()
            .flat_map(|group| {
                let incidents = group.incidents();
                let extra_policy = IncidentPolicy::default();
                incidents.judge_since(self.started_at(), context, extra_policy)
            })
            .collect();

        // Two kinds of incidents are judged only at the exit of the executable. Any incident of a
        // peer that a pool thread has started may belong to another test. And for the warning about
        // a survivor, another test may still read that peer's end, or allow the warning.
        let survivors = self.needed_survivor_names();
        let is_left_to_exit = |judged: &JudgedIncident| {
            let node = judged.incident.node();
            let is_crash = judged.verdict.fails_as_crash();
            is_among(node, &pool_peers) || (!is_crash && is_among(node, &survivors))
        };

        ScopeConclusion {
            incidents: self.incidents().settle(context, is_left_to_exit),
            group_incidents,
            lost_network,
        }
    }

    /// Adds the warnings of the scope's network to its incidents. Fails if the switch was lost.
    fn raise_network_warnings(&self) -> Result<(), Error> {
        let report = self.network().report(NetworkDetail::WarningsOnly)?;
        for warning in report.warnings {
            self.incidents().raise_warning(warning);
        }
        Ok(())
    }
}
