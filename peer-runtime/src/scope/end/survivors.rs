//! Survivors: peers that outlive the test that started them, such as a server stored in a static.
//!
//! A survivor stays in its original scope, which keeps the console, the directory and the ports for
//! it. Any test may use a survivor, so the report of every test also reads these scopes.

use std::sync::Arc;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;

use super::root_cleanup::is_ended_by_harness;
use crate::scope::handle::Scope;
use crate::scope::peers::ScopedProcess;
use crate::snapshot::PeerSnapshot;
use crate::state::incarnation::Incarnation;
use crate::verdicts::unexpected_exit::UnexpectedExit;
use crate::verdicts::verdict::{IncidentJudgement, WarningReason};

/// The scopes that have survivors, oldest first.
static SCOPES_WITH_SURVIVORS: Mutex<Vec<Scope>> = Mutex::new(Vec::new());

pub(crate) fn register(scope: &Scope) {
    let mut scopes = SCOPES_WITH_SURVIVORS.lock();
    if (scope.is_test() || is_ended_by_harness())
        && !scopes.iter().any(|known| known.id() == scope.id())
    {
        scopes.push(scope.clone());
    }
}

pub(super) fn scopes_with_survivors() -> Vec<Scope> {
    SCOPES_WITH_SURVIVORS.lock().clone()
}

/// Returns the scopes that last until this process exits: the scopes of finished tests that have
/// survivors, and the root scope if it has peers.
pub fn remaining_scopes() -> Vec<Scope> {
    scopes_with_survivors()
        .into_iter()
        .filter(|scope| !scope.is_test() || scope.has_ended())
        .collect()
}

pub fn has_survivors() -> bool {
    !SCOPES_WITH_SURVIVORS.lock().is_empty()
}

/// Returns the surviving peers that are not down, across all scopes.
pub(crate) fn running_peers() -> impl Iterator<Item = Arc<Incarnation>> {
    let all = scopes_with_survivors()
        .into_iter()
        .flat_map(|scope| scope.survivors());
    all.map(|peer| peer.incarnation)
        .filter(|peer| !peer.lifecycle.is_down())
}

impl ScopedProcess {
    /// Returns the peer's unexpected exit, if any. A normal exit of a command-line tool does not
    /// count, because its exit status is just its result.
    fn unexpected_exit(&self) -> Option<Arc<UnexpectedExit>> {
        self.incarnation
            .lifecycle
            .unexpected_exit()
            .filter(|exit| !exit.is_tool_result())
    }

    /// Returns the peer's crash, if no test has observed it.
    fn unobserved_crash(&self) -> Option<Arc<UnexpectedExit>> {
        self.unexpected_exit()
            .filter(|exit| exit.is_unobserved_crash())
    }

    /// Returns whether a later test may depend on this peer, or whether its crash has yet to be
    /// reported.
    fn is_still_relevant(&self) -> bool {
        self.is_held || !self.incarnation.lifecycle.is_down() || self.unobserved_crash().is_some()
    }
}

/// The unexpected exit of a peer that is not linked to a test.
pub struct UnlinkedExit {
    pub exit: Arc<UnexpectedExit>,
    /// Whether the peer has outlived the test that started it. If it has not, the peer may be
    /// private to that test.
    pub(crate) is_shared: bool,
}

impl UnlinkedExit {
    /// Returns whether this exit can explain a test failure at `time`. For a peer that several
    /// tests share, the exit counts even if one test has already noticed it through a failed call.
    /// The other tests do not know about it.
    pub fn may_explain(&self, time: Instant) -> bool {
        let is_seen_as_error = self.exit.default_verdict_at(Instant::now())
            == IncidentJudgement::Warns(WarningReason::SeenOnlyAsError);
        self.exit.may_explain_failure_at(time) || self.is_shared && is_seen_as_error
    }
}

impl Scope {
    fn survivors(&self) -> Vec<ScopedProcess> {
        if self.is_test() {
            self.0.peers.survivors()
        } else {
            self.0.peers.processes()
        }
    }

    /// Lets the linked peers that still have a handle survive this scope. Returns the names of
    /// those that are running.
    pub fn keep_held_peers_alive(&self) -> Vec<Arc<str>> {
        let spared = if self.has_ended() {
            Vec::new()
        } else {
            self.0.peers.keep_held_peers_alive()
        };
        if !spared.is_empty() {
            register(self);
        }
        spared
            .iter()
            .filter(|peer| !peer.lifecycle.is_down())
            .map(|peer| Arc::clone(&peer.identity.name))
            .collect()
    }

    /// Returns the survivors of other tests that this test may depend on, each with its scope. A
    /// peer whose own test is still running may be private to that test, so it is left out if this
    /// test has started the same program itself, unless it has gone down by itself.
    fn survivors_of_other_tests(&self) -> Vec<(Self, ScopedProcess)> {
        let mut shared = Vec::new();
        let has_own = |other: &ScopedProcess| {
            let mut own = self
                .self_and_enclosing()
                .flat_map(|scope| scope.0.peers.processes());
            own.any(|own| {
                own.incarnation.identity.nickname() == other.incarnation.identity.nickname()
            })
        };
        for other in scopes_with_survivors()
            .iter()
            .filter(|other| self.self_and_enclosing().all(|own| own.id() != other.id()))
        {
            let counts = |peer: &ScopedProcess| match other.has_ended() {
                true => peer.is_still_relevant(),
                false if !peer.incarnation.lifecycle.is_down() => !has_own(peer),
                false => peer.unexpected_exit().is_some_and(|exit| {
                    peer.is_held || peer.is_still_relevant() && exit.at >= self.started_at()
                }),
            };
            shared.extend(
                other
                    .survivors()
                    .into_iter()
                    .filter(counts)
                    .map(|peer| (other.clone(), peer)),
            );
        }
        shared
    }

    /// The survivors of other tests that this test may depend on, in their current state.
    pub fn shared_peer_snapshots(&self) -> Vec<PeerSnapshot> {
        self.survivors_of_other_tests()
            .iter()
            .map(|(_, peer)| PeerSnapshot::capture(&peer.incarnation))
            .collect()
    }

    /// Returns what the survivors of other tests have printed since this test began, if it may
    /// depend on them. Lines from before this scope get the time 0, except that those of a boot are
    /// left out.
    pub fn shared_output(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        for (other, peer) in self.survivors_of_other_tests() {
            let own = other
                .0
                .transcript
                .logged_lines()
                .into_iter()
                .filter(|line| *line.node == *peer.incarnation.identity.name);
            let from = peer
                .incarnation
                .lifecycle
                .ready_at
                .get()
                .map_or(self.started_at(), |at| {
                    self.test_started_at().max(*at).min(self.started_at())
                });
            lines.extend(own.filter_map(|line| {
                let at = Some(other.started_at() + line.at).filter(|at| *at >= from)?;
                Some(Line {
                    at: at.saturating_duration_since(self.started_at()),
                    is_shown: false,
                    ..line
                })
            }));
        }
        lines
    }

    /// The exits of the peers that are not linked to this test, but that it may depend on.
    pub fn unlinked_exits(&self) -> Vec<UnlinkedExit> {
        let own = self
            .self_and_enclosing()
            .flat_map(|scope| scope.0.peers.survivors())
            .filter(|peer| !peer.is_linked);
        let shared = self
            .survivors_of_other_tests()
            .into_iter()
            .map(|(other, peer)| (peer, other.has_ended()));
        let all = own.map(|peer| (peer, false)).chain(shared);
        all.filter_map(|(peer, is_shared)| {
            Some(UnlinkedExit {
                exit: peer.unexpected_exit()?,
                is_shared,
            })
        })
        .collect()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.0.end_reason.get().is_some()
    }

    /// Drops the peers, except survivors that are still needed. This breaks the reference cycle
    /// between the scope and its peers.
    pub fn forget_peers(&self) {
        drop(self.take_snapshot_before_teardown());
        self.0
            .peers
            .retain_survivors(ScopedProcess::is_still_relevant);
        self.0.transcript.detach();
        // Shut the test network down only now. If a peer crashes while it is being stopped, the
        // report still needs the packet capture.
        self.network().end();
        if self.0.peers.survivors().is_empty()
            && self.incidents().unsettled().is_empty()
            && !self.are_resources_needed()
        {
            SCOPES_WITH_SURVIVORS
                .lock()
                .retain(|scope| scope.id() != self.id());
        }
    }
}
