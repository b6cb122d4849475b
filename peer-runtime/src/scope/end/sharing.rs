//! Records which tests could use the peers that they do not own.
//!
//! A test can reach the peers of its groups, and the peers that outlive other scopes. When it ends,
//! it is added as a [`SharingTest`] to each incident that these peers have had since it began. That
//! record says which warnings the test allows, and whether the others fail it.
//! `verdict::judge_for_sharing_tests` later combines the records of an incident.

use std::sync::Arc;
use std::time::Instant;

use super::survivors;
use crate::options::Crashes;
use crate::scope::current::root;
use crate::scope::handle::Scope;
use crate::scope::peers::Survivors;
use crate::state::{catch_up, exit_detection};
use crate::verdicts::incidents::OwnerHandover;
use crate::verdicts::verdict::SharingTest;
use crate::verdicts::warning::IncidentPolicy;

/// Records the end of a test that began at `since` and has no scope. It may have used a server
/// through its port.
pub fn record_test_without_scope(since: Instant) {
    for scope in survivors::scopes_with_survivors() {
        scope.add_test_to_survivors(&SharingTest::default(), since, OwnerKind::Test);
    }
}

#[derive(Clone, Copy, PartialEq)]
enum OwnerKind {
    Test,
    Group,
}

impl OwnerKind {
    /// Whether such an owner is added to an incident that `earlier_tests` share already. A group
    /// counts only for the time of its hooks, and so only for the incidents during no test.
    fn counts_after(self, earlier_tests: &[SharingTest]) -> bool {
        self == Self::Test || earlier_tests.is_empty()
    }
}

impl Scope {
    /// Waits until the peers of this group are idle, and those that are dying are gone. After that,
    /// a test that has used them can cause no further incident.
    pub async fn wait_until_peers_idle(&self) {
        let peers = self.peers().peers_to_stop(Survivors::Included);
        let incarnations: Vec<_> = peers.iter().map(Arc::as_ref).collect();
        exit_detection::wait_for_destructors(&incarnations).await;
        exit_detection::wait_until_idle(&incarnations).await;

        catch_up::with_arrived_input(&incarnations).await;
        for peer in peers.iter().filter(|peer| exit_detection::is_dying(peer)) {
            peer.lifecycle.wait_gone().await;
        }
    }

    /// Records that `test` has used the peers of this group from `since` until now.
    pub fn add_sharing_test(&self, test: &str, since: Instant, policy: IncidentPolicy) {
        self.incidents()
            .add_sharing_test(since, |_node, _earlier_tests| {
                Some(as_sharing_test(test, policy))
            });
    }

    /// Records that this ending scope has shared all peers that it could reach, and hands its own
    /// survivors over to the executable. The `pool_peers` may have been started for another test.
    pub(super) async fn record_sharing_at_end(&self, pool_peers: &[Arc<str>]) {
        let test = as_sharing_test(self.name(), self.incidents().policy());
        // Only a group opens its peers to tests, once its init hook has passed.
        let kind = if self.incidents().is_open_to_tests() {
            OwnerKind::Group
        } else {
            OwnerKind::Test
        };
        self.add_test_to_other_scopes(&test, kind).await;

        let shared_peers = [&self.needed_survivor_names(), pool_peers].concat();
        if kind == OwnerKind::Test {
            // It is chance which test starts a peer that tests share. So this test counts as one
            // more that shares such a peer, and its strictness does not apply.
            let mut owner = test;
            owner.policy.is_strict = false;
            self.add_test_to_own_peers(&shared_peers, || owner.clone());
            // A pool thread's peer may serve an unknown test, which gets the default policy.
            self.add_test_to_own_peers(pool_peers, SharingTest::default);
        }

        self.incidents().record_handover(OwnerHandover {
            at: Instant::now(),
            policy: root().incidents().policy(),
            shared: shared_peers,
        });
    }

    /// Adds `test`, which stands for this scope, to the incidents of the survivors of other scopes,
    /// and to those of its groups.
    async fn add_test_to_other_scopes(&self, test: &SharingTest, kind: OwnerKind) {
        let since = self.started_at();
        let others = self.other_scopes_with_survivors();
        if !others.is_empty() {
            // Their peers may have printed a report that has not been read yet.
            let survivors: Vec<_> = survivors::running_peers().collect();
            let incarnations: Vec<_> = survivors.iter().map(Arc::as_ref).collect();
            catch_up::with_arrived_input(&incarnations).await;
        }
        for other in &others {
            other.add_test_to_survivors(test, since, kind);
        }

        for group in self.enclosing_scopes() {
            group
                .incidents()
                .add_sharing_test(since, |_node, earlier_tests| {
                    kind.counts_after(earlier_tests).then(|| test.clone())
                });
        }
    }

    /// Adds a sharing test to the incidents of this scope's peers with these `names`.
    fn add_test_to_own_peers(&self, names: &[Arc<str>], make_test: impl Fn() -> SharingTest) {
        self.incidents()
            .add_sharing_test(self.started_at(), |node, _earlier_tests| {
                is_among(node, names).then(&make_test)
            });
    }

    /// Adds `test`, which began at `since`, to the incidents of this scope's survivors.
    ///
    /// The test may have nothing to do with these peers, so it cannot excuse their crashes. It is
    /// strict only about the linked peers that were started meanwhile on a thread of no test, as in
    /// a pool.
    fn add_test_to_survivors(&self, test: &SharingTest, since: Instant, kind: OwnerKind) {
        let peers = self.peers().processes();
        let is_root_scope = !self.is_test();
        let is_running_test = !is_root_scope && !self.has_ended();

        let test_for_incident = |node: Option<&str>, earlier_tests: &[SharingTest]| {
            let linked_peer = peers
                .iter()
                .filter(|peer| peer.is_linked)
                .map(|peer| &peer.incarnation.identity)
                .find(|peer| Some(&*peer.name) == node);

            // A running test shares only its unlinked peers and those of pool threads.
            let concerns_no_peer = node.is_none();
            let is_linked_by_own_thread =
                linked_peer.is_some_and(|peer| peer.pool_thread.is_none());
            let is_private = is_running_test && (concerns_no_peer || is_linked_by_own_thread);
            if is_private || !kind.counts_after(earlier_tests) {
                return None;
            }

            let may_be_started_for_test =
                is_root_scope && linked_peer.is_some_and(|peer| peer.spawned_at >= since);
            let policy = IncidentPolicy {
                is_strict: test.policy.is_strict && may_be_started_for_test,
                ..test.policy.inherited()
            };
            Some(SharingTest {
                policy,
                ..test.clone()
            })
        };
        self.incidents().add_sharing_test(since, test_for_incident);
    }
}

/// Describes a test that shares the peers of its groups. It brings its strictness and its allowed
/// warnings. Of its option `crashes`, only `Ignore` applies to peers that it does not own.
fn as_sharing_test(test: &str, policy: IncidentPolicy) -> SharingTest {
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

/// Whether the `node` of an incident has one of these `names`. An incident may have no node.
pub(super) fn is_among(node: Option<&str>, names: &[Arc<str>]) -> bool {
    names.iter().any(|name| Some(&**name) == node)
}
