//! The one function that ends a scope, whoever owns it, and the result that the owner of a test or
//! a group reports.

use std::sync::Arc;

use peer_base::util::io_thread;
use peer_node::diag::error::Error;

use super::sharing::is_among;
use crate::scope::handle::Scope;
use crate::scope::handle::stop::{StopDeadlineFuture, run_until_deadline};
use crate::verdicts::incident::JudgedIncident;
use crate::verdicts::verdict::{IncidentJudgement, VerdictContext};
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
    pub fn without_deadline(why: &'a str) -> Self {
        Self::OwnerEnded {
            why,
            too_late: no_deadline(),
        }
    }
}

fn no_deadline() -> StopDeadlineFuture<'static> {
    Box::pin(std::future::pending())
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
    /// because they are on loan.
    pub async fn end(scopes: &[&Self], occasion: ScopeEndReason<'_>) -> Vec<Arc<str>> {
        let mut lent = Vec::new();
        match occasion {
            ScopeEndReason::OwnerEnded { why, mut too_late } => {
                for scope in scopes {
                    lent.extend(
                        run_until_deadline(&mut too_late, scope.keep_loaned_peers_alive())
                            .await
                            .unwrap_or_default(),
                    );
                }
                Self::stop_peers(scopes, Some(why), &mut too_late).await;
                for scope in scopes {
                    for group in scope.enclosing_scopes() {
                        run_until_deadline(&mut too_late, group.wait_until_peers_idle()).await;
                    }
                    scope.record_sharing_at_end(&lent).await;
                }
            }
            ScopeEndReason::DuringTest { why } => {
                Self::stop_peers(scopes, Some(why), &mut no_deadline()).await
            }
            ScopeEndReason::RunEnded => Self::stop_peers(scopes, None, &mut no_deadline()).await,
            ScopeEndReason::ProcessExit => {
                for scope in scopes {
                    scope.wait_for_pending_crashes().await;
                }
            }
        }
        lent
    }

    /// Ends the scope of a test or a group, and returns each incident that it did not ask for. It
    /// blocks the calling thread.
    pub fn end_and_judge(
        &self,
        occasion: ScopeEndReason<'_>,
        context: VerdictContext,
    ) -> ScopeConclusion {
        let mut conclusion = ScopeConclusion::default();
        self.end_teardown();
        match self.network().report(false) {
            Ok(report) => report
                .doubts
                .into_iter()
                .for_each(|doubt| drop(self.incidents().raise_warning(doubt))),
            Err(error) => conclusion.lost_network = Some(error),
        }
        let lent = io_thread::handle().block_on(Self::end(&[self], occasion));
        for group in self.enclosing_scopes() {
            conclusion
                .group_incidents
                .extend(group.incidents().judge_since(
                    self.started_at(),
                    context,
                    IncidentPolicy::default(),
                ));
        }
        // Another test may still read the end of a peer that outlives this scope, or allow its
        // warning. The crash of a peer on loan may be that of another test. The exit of the
        // executable reports both.
        let needed = self.needed_survivor_names();
        let waits = |it: &JudgedIncident| {
            let node = it.incident.node();
            is_among(node, &lent)
                || it.verdict != IncidentJudgement::Fails(None) && is_among(node, &needed)
        };
        ScopeConclusion {
            incidents: self.incidents().settle(context, waits),
            ..conclusion
        }
    }
}
