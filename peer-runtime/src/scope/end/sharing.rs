//! Records which tests could use the peers that they do not own. `verdict::of_users` combines their
//! policies.

use std::sync::Arc;
use std::time::Instant;

use peer_base::util::io_thread;

use super::survivors;
use crate::options::Crashes;
use crate::scope::current::root;
use crate::scope::handle::Scope;
use crate::state::condition;
use crate::verdicts::incidents::Handover;
use crate::verdicts::verdict::Sharer;
use crate::verdicts::warning::Policy;

/// Records the end of a test that began at `since` and has no scope. It may have used a server
/// through its port.
pub fn share_without_scope(since: Instant) {
    survivors::scopes_of_survivors()
        .iter()
        .for_each(|other| other.share_survivors(&Sharer::default(), since, |_| true));
}

impl Scope {
    /// Waits until the peers of this group are idle, and those that are dying are gone. A test that
    /// has used them has caused no further incident then.
    pub async fn come_to_rest(&self) {
        let peers = self.0.peers.stopping(true);
        condition::come_to_rest(&peers.iter().map(Arc::as_ref).collect::<Vec<_>>()).await;
        io_thread::run(io_thread::arrived()).await;
        for peer in peers.iter().filter(|peer| condition::is_dying(peer)) {
            peer.life.wait_gone().await;
        }
    }

    /// Records that `test` has used the peers of this group from `since` until now.
    pub fn add_user(&self, test: &str, since: Instant, policy: Policy) {
        self.incidents()
            .share(since, |_, _| Some(member(test, policy)));
    }

    /// Records this ending scope as a user of all peers that it could reach, and hands its own
    /// survivors over to the executable. The peers `lent` may have been started for another test.
    pub(super) async fn share(&self, lent: &[Arc<str>]) {
        let (user, since) = (member(self.name(), self.incidents().policy()), self.since());
        // A group counts only for the time of its hooks.
        let is_group = self.incidents().is_open();
        let counts = |earlier: &[Sharer]| !is_group || earlier.is_empty();
        let mut others = survivors::scopes_of_survivors();
        others.retain(|other| self.and_outer().all(|own| own.id() != other.id()));
        if !others.is_empty() {
            // Their peers may have printed a report that has not been read yet.
            io_thread::run(io_thread::arrived()).await;
        }
        others
            .iter()
            .for_each(|other| other.share_survivors(&user, since, counts));
        for group in self.outer() {
            group
                .incidents()
                .share(since, |_, earlier| counts(earlier).then(|| user.clone()));
        }
        let shared = [&self.needed_peers(), lent].concat();
        if !is_group {
            let own = Sharer {
                policy: Policy {
                    is_strict: false,
                    ..user.policy
                },
                ..user
            };
            self.incidents().share(since, |node, _| {
                is_among(node, &shared).then(|| own.clone())
            });
            // The test that has borrowed the thread is unknown.
            self.incidents()
                .share(since, |node, _| is_among(node, lent).then(Sharer::default));
        }
        self.incidents().hand_over(Handover {
            at: Instant::now(),
            policy: root().incidents().policy(),
            shared,
        });
    }

    /// The test may have nothing to do with these peers, so it cannot excuse their crashes. It is
    /// strict only about the linked peers that were started meanwhile on a thread of no test, as in
    /// a pool.
    fn share_survivors(&self, user: &Sharer, since: Instant, counts: impl Fn(&[Sharer]) -> bool) {
        let (peers, is_running) = (
            self.0.peers.processes(),
            self.is_test() && !self.has_ended(),
        );
        self.incidents().share(since, |node, earlier| {
            let mut all = peers
                .iter()
                .filter(|peer| peer.is_linked)
                .map(|peer| &peer.current.identity);
            let linked = all.find(|peer| Some(&*peer.name) == node);
            let is_private =
                is_running && (node.is_none() || linked.is_some_and(|peer| peer.loan.is_none()));
            let may_be_own = !self.is_test() && linked.is_some_and(|peer| peer.since >= since);
            let policy = Policy {
                is_strict: user.policy.is_strict && may_be_own,
                ..user.policy.inherited()
            };
            (!is_private && counts(earlier)).then(|| Sharer {
                policy,
                ..user.clone()
            })
        });
    }
}

/// A test as a user of the peers of its groups.
fn member(test: &str, policy: Policy) -> Sharer {
    let crashes = if policy.crashes == Crashes::Ignore {
        Crashes::Ignore
    } else {
        Crashes::Fail
    };
    Sharer {
        test: test.into(),
        policy: Policy {
            crashes,
            ..policy.inherited()
        },
    }
}

pub(super) fn is_among(node: Option<&str>, names: &[Arc<str>]) -> bool {
    names.iter().any(|name| Some(&**name) == node)
}
