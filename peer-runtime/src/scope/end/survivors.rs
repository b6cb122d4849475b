//! Survivors: peers that outlive the test that started them, such as a server stored in a static.
//!
//! A survivor stays in its original scope, which keeps the console, the directory and the ports for
//! it. Any test may use a survivor, so the report of every test also reads these scopes.

use std::sync::Arc;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;

use super::program::is_ended_by_harness;
use crate::scope::handle::Scope;
use crate::scope::peers::Survivor;
use crate::snapshot::Snapshot;
use crate::state::incarnation::Incarnation;
use crate::verdicts::unexpected_exit::UnexpectedExit;
use crate::verdicts::verdict::{Concern, Judgement};

/// The scopes that have survivors, oldest first.
static SCOPES: Mutex<Vec<Scope>> = Mutex::new(Vec::new());

pub(crate) fn register(scope: &Scope) {
    let mut scopes = SCOPES.lock();
    if (scope.is_test() || is_ended_by_harness())
        && !scopes.iter().any(|known| known.id() == scope.id())
    {
        scopes.push(scope.clone());
    }
}

pub(super) fn scopes_of_survivors() -> Vec<Scope> {
    SCOPES.lock().clone()
}

/// Returns the scopes that last until this process exits: the scopes of finished tests that have
/// survivors, and the root scope if it has peers.
pub fn remaining_scopes() -> Vec<Scope> {
    scopes_of_survivors()
        .into_iter()
        .filter(|scope| !scope.is_test() || scope.has_ended())
        .collect()
}

pub fn has_survivors() -> bool {
    !SCOPES.lock().is_empty()
}

/// Returns the surviving peers that are not down, across all scopes.
pub(crate) fn running() -> impl Iterator<Item = Arc<Incarnation>> {
    let all = scopes_of_survivors()
        .into_iter()
        .flat_map(|scope| scope.survivors());
    all.map(|peer| peer.current)
        .filter(|peer| !peer.life.is_down())
}

impl Survivor {
    /// Returns the peer's unexpected exit, if any. A normal exit of a command-line tool does not
    /// count, because its exit status is just its result.
    fn exit(&self) -> Option<Arc<UnexpectedExit>> {
        self.current
            .life
            .unexpected_exit()
            .filter(|exit| !exit.is_result())
    }

    /// Returns the peer's crash, if no test has observed it.
    fn unknown_crash(&self) -> Option<Arc<UnexpectedExit>> {
        self.exit().filter(|exit| exit.is_unknown_crash())
    }

    /// Returns whether a later test may depend on this peer, or whether its crash has yet to be
    /// reported.
    fn matters(&self) -> bool {
        self.is_held || !self.current.life.is_down() || self.unknown_crash().is_some()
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
        let is_seen_as_error =
            self.exit.plain_verdict(Instant::now()) == Judgement::Warns(Concern::SeenOnlyAsError);
        self.exit.may_explain(time) || self.is_shared && is_seen_as_error
    }
}

impl Scope {
    fn survivors(&self) -> Vec<Survivor> {
        if self.is_test() {
            self.0.peers.survivors()
        } else {
            self.0.peers.processes()
        }
    }

    /// Lets the linked peers that still have a handle survive this scope. Returns the names of
    /// those that are running.
    pub fn spare_held(&self) -> Vec<Arc<str>> {
        let spared = if self.has_ended() {
            Vec::new()
        } else {
            self.0.peers.spare_held()
        };
        if !spared.is_empty() {
            register(self);
        }
        spared
            .iter()
            .filter(|peer| !peer.life.is_down())
            .map(|peer| Arc::clone(&peer.identity.name))
            .collect()
    }

    /// Returns the survivors of other tests that this test may depend on, each with its scope. A
    /// peer whose own test is still running may be private to that test, so it is left out if this
    /// test has started the same program itself, unless it has gone down by itself.
    fn shared(&self) -> Vec<(Self, Survivor)> {
        let mut shared = Vec::new();
        let has_own = |other: &Survivor| {
            let mut own = self.and_outer().flat_map(|scope| scope.0.peers.processes());
            own.any(|own| own.current.identity.nickname() == other.current.identity.nickname())
        };
        for other in scopes_of_survivors()
            .iter()
            .filter(|other| self.and_outer().all(|own| own.id() != other.id()))
        {
            let counts = |peer: &Survivor| match other.has_ended() {
                true => peer.matters(),
                false if !peer.current.life.is_down() => !has_own(peer),
                false => peer
                    .exit()
                    .is_some_and(|exit| peer.is_held || peer.matters() && exit.at >= self.since()),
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
    pub fn shared_peers(&self) -> Vec<Snapshot> {
        self.shared()
            .iter()
            .map(|(_, peer)| Snapshot::of(&peer.current))
            .collect()
    }

    /// Returns what the survivors of other tests have printed since this test began, if it may
    /// depend on them. Lines from before this scope get the time 0, except that those of a boot are
    /// left out.
    pub fn shared_output(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        for (other, peer) in self.shared() {
            let own = other
                .0
                .transcript
                .kept()
                .into_iter()
                .filter(|line| *line.node == *peer.current.identity.name);
            let from = peer.current.life.ready_at.get().map_or(self.since(), |at| {
                self.test_began().max(*at).min(self.since())
            });
            lines.extend(own.filter_map(|line| {
                let at = Some(other.since() + line.at).filter(|at| *at >= from)?;
                Some(Line {
                    at: at.saturating_duration_since(self.since()),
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
            .and_outer()
            .flat_map(|scope| scope.0.peers.survivors())
            .filter(|peer| !peer.is_linked);
        let shared = self
            .shared()
            .into_iter()
            .map(|(other, peer)| (peer, other.has_ended()));
        let all = own.map(|peer| (peer, false)).chain(shared);
        all.filter_map(|(peer, is_shared)| {
            Some(UnlinkedExit {
                exit: peer.exit()?,
                is_shared,
            })
        })
        .collect()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.0.ended.get().is_some()
    }

    /// Drops the peers, except survivors that are still needed. This breaks the reference cycle
    /// between the scope and its peers.
    pub fn forget_peers(&self) {
        drop(self.view_before_teardown());
        self.0.peers.clear(Survivor::matters);
        self.0.transcript.detach();
        // Shut the test network down only now. If a peer crashes while it is being stopped, the
        // report still needs the packet capture.
        self.network().end();
        if self.0.peers.survivors().is_empty()
            && self.incidents().unsettled().is_empty()
            && !self.is_needed()
        {
            SCOPES.lock().retain(|scope| scope.id() != self.id());
        }
    }
}
