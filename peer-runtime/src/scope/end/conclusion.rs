//! The one function that ends a scope, whoever owns it, and the result that the owner of a test or
//! a group reports.

use std::sync::Arc;

use peer_base::util::io_thread;
use peer_node::diag::error::Error;

use super::sharing::is_among;
use crate::scope::handle::Scope;
use crate::scope::handle::stop::{TooLate, unless_too_late};
use crate::verdicts::incident::Judged;
use crate::verdicts::verdict::{Context, Judgement};
use crate::verdicts::warning::Policy;

/// Why scopes end.
pub enum Occasion<'a> {
    /// Their test or group has ended, for the reason `why`. The linked peers stop, and are killed
    /// once `too_late` completes.
    OwnerEnded { why: &'a str, too_late: TooLate<'a> },
    /// The linked peers stop for the reason `why`, while the test goes on.
    DuringTest { why: &'a str },
    /// An executable with tests is exiting. All peers stop, including those that have outlived
    /// their test.
    RunEnded,
    /// The process is exiting, and leaves the peers to the keeper.
    Exit,
}

impl<'a> Occasion<'a> {
    pub fn without_deadline(why: &'a str) -> Self {
        Self::OwnerEnded {
            why,
            too_late: never(),
        }
    }
}

fn never() -> TooLate<'static> {
    Box::pin(std::future::pending())
}

/// The result of a scope.
#[derive(Default)]
pub struct Conclusion {
    /// The failures and the warnings, oldest first.
    pub incidents: Vec<Judged>,
    /// What the peers of the enclosing groups did during the scope. Those groups report it when
    /// they end.
    pub of_groups: Vec<Judged>,
    /// Set if the switch of the scope's network was lost.
    pub lost_network: Option<Error>,
}

impl Scope {
    /// Ends these scopes, and waits until their peers are gone. The peers of one scope may depend
    /// on those of another, so they all stop in one order. Returns the names of the peers that stay
    /// because they are on loan.
    pub async fn end(scopes: &[&Self], occasion: Occasion<'_>) -> Vec<Arc<str>> {
        let mut lent = Vec::new();
        match occasion {
            Occasion::OwnerEnded { why, mut too_late } => {
                for scope in scopes {
                    lent.extend(
                        unless_too_late(&mut too_late, scope.spare_loans())
                            .await
                            .unwrap_or_default(),
                    );
                }
                Self::stop(scopes, Some(why), &mut too_late).await;
                for scope in scopes {
                    for group in scope.outer() {
                        unless_too_late(&mut too_late, group.come_to_rest()).await;
                    }
                    scope.share(&lent).await;
                }
            }
            Occasion::DuringTest { why } => Self::stop(scopes, Some(why), &mut never()).await,
            Occasion::RunEnded => Self::stop(scopes, None, &mut never()).await,
            Occasion::Exit => {
                for scope in scopes {
                    scope.finish_crashes().await;
                }
            }
        }
        lent
    }

    /// Ends the scope of a test or a group, and returns each incident that it did not ask for. It
    /// blocks the calling thread.
    pub fn conclude(&self, occasion: Occasion<'_>, context: Context) -> Conclusion {
        let mut conclusion = Conclusion::default();
        self.end_teardown();
        match self.network().report(false) {
            Ok(report) => report
                .doubts
                .into_iter()
                .for_each(|doubt| drop(self.incidents().raise(doubt))),
            Err(error) => conclusion.lost_network = Some(error),
        }
        let lent = io_thread::handle().block_on(Self::end(&[self], occasion));
        for group in self.outer() {
            conclusion.of_groups.extend(group.incidents().judged(
                self.since(),
                context,
                Policy::default(),
            ));
        }
        // Another test may still read the end of a peer that outlives this scope, or allow its
        // warning. The crash of a peer on loan may be that of another test. The exit of the
        // executable reports both.
        let needed = self.needed_peers();
        let waits = |it: &Judged| {
            let node = it.incident.node();
            is_among(node, &lent) || it.verdict != Judgement::Fails(None) && is_among(node, &needed)
        };
        Conclusion {
            incidents: self.incidents().settle(context, waits),
            ..conclusion
        }
    }
}
