//! Records which tests could use the peers that they do not own. `verdict::of_users` combines their
//! policies.

use std::sync::Arc;
use std::time::Instant;

use peer_base::util::io_thread;

use super::survivors;
use crate::options::Crashes;
use crate::scope::current::root;
use crate::scope::handle::Scope;
use crate::state::exit_detection;
use crate::verdicts::incidents::OwnerHandover;
use crate::verdicts::verdict::SharingTest;
use crate::verdicts::warning::IncidentPolicy;

/// Records the end of a test that began at `since` and has no scope. It may have used a server
/// through its port.
pub fn record_user_without_scope(since: Instant) {
    survivors::scopes_with_survivors()
        .iter()
        .for_each(|other| other.add_user_of_survivors(&SharingTest::default(), since, |_| true));
}

impl Scope {
    /// Waits until the peers of this group are idle, and those that are dying are gone. A test that
    /// has used them has caused no further incident then.
    pub async fn wait_until_peers_idle(&self) {
        let peers = self.0.peers.peers_to_stop(true);
        exit_detection::wait_until_idle(&peers.iter().map(Arc::as_ref).collect::<Vec<_>>()).await;
        io_thread::run(io_thread::read_pending_input()).await;
        for peer in peers.iter().filter(|peer| exit_detection::is_dying(peer)) {
            peer.lifecycle.wait_gone().await;
        }
    }

    /// Records that `test` has used the peers of this group from `since` until now.
    pub fn add_user(&self, test: &str, since: Instant, policy: IncidentPolicy) {
        self.incidents()
            .add_sharing_test(since, |_, _| Some(user_of_group_peers(test, policy)));
    }

    /// Records this ending scope as a user of all peers that it could reach, and hands its own
    /// survivors over to the executable. The peers `lent` may have been started for another test.
    pub(super) async fn record_sharing_at_end(&self, lent: &[Arc<str>]) {
        let (user, since) = (
            user_of_group_peers(self.name(), self.incidents().policy()),
            self.started_at(),
        );
        // A group counts only for the time of its hooks.
        let is_group = self.incidents().is_open_to_tests();
        let counts = |earlier: &[SharingTest]| !is_group || earlier.is_empty();
        let mut others = survivors::scopes_with_survivors();
        others.retain(|other| self.self_and_enclosing().all(|own| own.id() != other.id()));
        if !others.is_empty() {
            // Their peers may have printed a report that has not been read yet.
            io_thread::run(io_thread::read_pending_input()).await;
        }
        others
            .iter()
            .for_each(|other| other.add_user_of_survivors(&user, since, counts));
        for group in self.enclosing_scopes() {
            group
                .incidents()
                .add_sharing_test(since, |_, earlier| counts(earlier).then(|| user.clone()));
        }
        let shared = [&self.needed_survivor_names(), lent].concat();
        if !is_group {
            let own = SharingTest {
                policy: IncidentPolicy {
                    is_strict: false,
                    ..user.policy
                },
                ..user
            };
            self.incidents().add_sharing_test(since, |node, _| {
                is_among(node, &shared).then(|| own.clone())
            });
            // The test that has borrowed the thread is unknown.
            self.incidents().add_sharing_test(since, |node, _| {
                is_among(node, lent).then(SharingTest::default)
            });
        }
        self.incidents().record_handover(OwnerHandover {
            at: Instant::now(),
            policy: root().incidents().policy(),
            shared,
        });
    }

    /// The test may have nothing to do with these peers, so it cannot excuse their crashes. It is
    /// strict only about the linked peers that were started meanwhile on a thread of no test, as in
    /// a pool.
    fn add_user_of_survivors(
        &self,
        user: &SharingTest,
        since: Instant,
        counts: impl Fn(&[SharingTest]) -> bool,
    ) {
        let (peers, is_running) = (
            self.0.peers.processes(),
            self.is_test() && !self.has_ended(),
        );
        self.incidents().add_sharing_test(since, |node, earlier| {
            let mut all = peers
                .iter()
                .filter(|peer| peer.is_linked)
                .map(|peer| &peer.incarnation.identity);
            let linked = all.find(|peer| Some(&*peer.name) == node);
            let is_private =
                is_running && (node.is_none() || linked.is_some_and(|peer| peer.loan.is_none()));
            let may_be_own = !self.is_test() && linked.is_some_and(|peer| peer.spawned_at >= since);
            let policy = IncidentPolicy {
                is_strict: user.policy.is_strict && may_be_own,
                ..user.policy.inherited()
            };
            (!is_private && counts(earlier)).then(|| SharingTest {
                policy,
                ..user.clone()
            })
        });
    }
}

/// A test as a user of the peers of its groups.
fn user_of_group_peers(test: &str, policy: IncidentPolicy) -> SharingTest {
    let crashes = if policy.crashes == Crashes::Ignore {
        Crashes::Ignore
    } else {
        Crashes::Fail
    };
    SharingTest {
        test: test.into(),
        policy: IncidentPolicy {
            crashes,
            ..policy.inherited()
        },
    }
}

pub(super) fn is_among(node: Option<&str>, names: &[Arc<str>]) -> bool {
    names.iter().any(|name| Some(&**name) == node)
}
