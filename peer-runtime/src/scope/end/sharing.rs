//! Records which tests could use the peers that they do not own.
//!
//! A test can reach the peers of its groups, and the survivors of other scopes. When it ends, it is
//! added as a *user*, with its policy, to each incident that these peers have had since it began.
//! `verdict::judge_for_sharing_tests` later combines the policies of an incident's users.
//!
//! A *survivor* is a peer that outlives its scope. A peer is *on loan* if a thread of its scope may
//! have started it for another test. A *policy* says which warnings a test allows, and whether the
//! others fail it (*strict*).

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
pub fn record_user_without_scope(since: Instant) {
    for scope in survivors::scopes_with_survivors() {
        scope.add_user_of_survivors(&SharingTest::default(), since, UserKind::Test);
    }
}

#[derive(Clone, Copy, PartialEq)]
enum UserKind {
    Test,
    Group,
}

impl UserKind {
    /// Whether such a user is added to an incident that has these users already. A group counts
    /// only for the time of its hooks, and so only for the incidents during no test.
    fn counts_after(self, earlier_users: &[SharingTest]) -> bool {
        self == Self::Test || earlier_users.is_empty()
    }
}

impl Scope {
    /// Waits until the peers of this group are idle, and those that are dying are gone. After that,
    /// a test that has used them can cause no further incident.
    pub async fn wait_until_peers_idle(&self) {
        let peers = self.0.peers.peers_to_stop(Survivors::Included);
        let incarnations: Vec<_> = peers.iter().map(Arc::as_ref).collect();
        exit_detection::wait_for_destructors(&incarnations).await;
        exit_detection::wait_until_idle(&incarnations).await;

        catch_up::with_arrived_input(&incarnations).await;
        for peer in peers.iter().filter(|peer| exit_detection::is_dying(peer)) {
            peer.lifecycle.wait_gone().await;
        }
    }

    /// Records that `test` has used the peers of this group from `since` until now.
    pub fn add_user(&self, test: &str, since: Instant, policy: IncidentPolicy) {
        self.incidents()
            .add_sharing_test(since, |_node, _earlier_users| {
                Some(user_of_group_peers(test, policy))
            });
    }

    /// Records this ending scope as a user of all peers that it could reach, and hands its own
    /// survivors over to the executable. The `loaned_peers` may have been started for another test.
    pub(super) async fn record_sharing_at_end(&self, loaned_peers: &[Arc<str>]) {
        let user = user_of_group_peers(self.name(), self.incidents().policy());
        // Only a group opens its peers to tests, once its init hook has passed.
        let kind = if self.incidents().is_open_to_tests() {
            UserKind::Group
        } else {
            UserKind::Test
        };
        self.add_user_to_other_scopes(&user, kind).await;

        let shared_peers = [&self.needed_survivor_names(), loaned_peers].concat();
        if kind == UserKind::Test {
            // It is chance which test starts a peer that tests share. So this test counts as one
            // more user of such a peer, and its strictness does not apply.
            let mut owner = user;
            owner.policy.is_strict = false;
            self.add_user_of_own_peers(&shared_peers, || owner.clone());
            // A peer on loan may serve an unknown test, which gets the default policy.
            self.add_user_of_own_peers(loaned_peers, SharingTest::default);
        }

        self.incidents().record_handover(OwnerHandover {
            at: Instant::now(),
            policy: root().incidents().policy(),
            shared: shared_peers,
        });
    }

    /// Adds `user`, which stands for this scope, to the incidents of the survivors of other scopes,
    /// and to those of its groups.
    async fn add_user_to_other_scopes(&self, user: &SharingTest, kind: UserKind) {
        let since = self.started_at();
        let others = self.other_scopes_with_survivors();
        if !others.is_empty() {
            // Their peers may have printed a report that has not been read yet.
            let survivors: Vec<_> = survivors::running_peers().collect();
            let incarnations: Vec<_> = survivors.iter().map(Arc::as_ref).collect();
            catch_up::with_arrived_input(&incarnations).await;
        }
        for other in &others {
            other.add_user_of_survivors(user, since, kind);
        }

        for group in self.enclosing_scopes() {
            group
                .incidents()
                .add_sharing_test(since, |_node, earlier_users| {
                    kind.counts_after(earlier_users).then(|| user.clone())
                });
        }
    }

    /// Adds a user to the incidents of this scope's peers with these `names`.
    fn add_user_of_own_peers(&self, names: &[Arc<str>], make_user: impl Fn() -> SharingTest) {
        self.incidents()
            .add_sharing_test(self.started_at(), |node, _earlier_users| {
                is_among(node, names).then(&make_user)
            });
    }

    /// Adds `user`, which began at `since`, to the incidents of this scope's survivors.
    ///
    /// The user may have nothing to do with these peers, so it cannot excuse their crashes. It is
    /// strict only about the linked peers that were started meanwhile on a thread of no test, as in
    /// a pool.
    fn add_user_of_survivors(&self, user: &SharingTest, since: Instant, kind: UserKind) {
        let peers = self.0.peers.processes();
        let is_root_scope = !self.is_test();
        let is_running_test = !is_root_scope && !self.has_ended();

        let user_of_incident = |node: Option<&str>, earlier_users: &[SharingTest]| {
            let linked_peer = peers
                .iter()
                .filter(|peer| peer.is_linked)
                .map(|peer| &peer.incarnation.identity)
                .find(|peer| Some(&*peer.name) == node);

            // A running test shares only its unlinked peers and those on loan.
            let concerns_no_peer = node.is_none();
            let is_linked_without_loan = linked_peer.is_some_and(|peer| peer.loan.is_none());
            let is_private = is_running_test && (concerns_no_peer || is_linked_without_loan);
            if is_private || !kind.counts_after(earlier_users) {
                return None;
            }

            let may_be_started_for_user =
                is_root_scope && linked_peer.is_some_and(|peer| peer.spawned_at >= since);
            let policy = IncidentPolicy {
                is_strict: user.policy.is_strict && may_be_started_for_user,
                ..user.policy.inherited()
            };
            Some(SharingTest {
                policy,
                ..user.clone()
            })
        };
        self.incidents().add_sharing_test(since, user_of_incident);
    }
}

/// Describes a test as a user of the peers of its groups. It brings its strictness and its allowed
/// warnings. Of its option `crashes`, only `Ignore` applies to peers that it does not own.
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

/// Whether the `node` of an incident has one of these `names`. An incident may have no node.
pub(super) fn is_among(node: Option<&str>, names: &[Arc<str>]) -> bool {
    names.iter().any(|name| Some(&**name) == node)
}
