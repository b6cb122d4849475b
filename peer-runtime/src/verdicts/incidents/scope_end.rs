//! The steps of a scope's end, which change how later incidents are judged.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;

use crate::verdicts::incident::{Incident, PrecedingDrop};
use crate::verdicts::teardown::{MAX_TEARDOWN_GAP, ServerDrop};
use crate::verdicts::warning::{IncidentPolicy, Warning};

/// An exit within this time of the test's return may follow from the drop of the test's variables.
const TEST_RETURN_WINDOW: Duration = Duration::from_millis(100);

/// How many drops are remembered.
const MAX_RECENT_DROPS: usize = 64;

#[derive(Default)]
pub(super) struct ScopeEndSteps {
    pub(super) handover: Option<OwnerHandover>,
    /// When the stop at the exit of the executable began.
    pub(super) last_stop_at: Option<Instant>,
    /// Each time that the scope began to stop peers, with the names of the peers whose exits that
    /// stop cannot explain: those that were already exiting, and those that were not stopped.
    pub(super) stops: Vec<(Instant, Vec<Arc<str>>)>,
    /// When the code of the test first returned.
    pub(super) returned_at: Option<Instant>,
    /// Whether the peers are those of a group or of the executable, which outlive the code that has
    /// started them.
    pub(super) is_open_to_tests: bool,
    /// The latest drops of servers.
    drops: VecDeque<ServerDrop>,
    /// The drops that turned out to begin a teardown, each with the end of that teardown.
    pub(super) teardowns: Vec<(ServerDrop, Instant)>,
    /// The first wait of each node that the end of the scope has failed.
    broken_waits: HashMap<String, BrokenWait>,
}

/// The end of the test or the group that owns the scope. It is chance which test starts a peer that
/// all tests share, so such a peer passes to the executable.
pub(crate) struct OwnerHandover {
    pub(crate) at: Instant,
    /// The policy of the executable.
    pub(crate) policy: IncidentPolicy,
    /// The peers that other tests may have used even before.
    pub(crate) shared: Vec<Arc<str>>,
}

impl OwnerHandover {
    /// Whether what `node` did at `time` concerns the executable.
    pub(super) fn covers(&self, node: Option<&str>, time: Instant) -> bool {
        time > self.at || self.shared.iter().any(|it| Some(&**it) == node)
    }
}

/// A wait at a barrier that has failed because the scope has ended.
struct BrokenWait {
    at: Instant,
    /// How many of the node's broken waits have not been followed by a report, or by a wait for
    /// another test.
    unmatched_count: usize,
}

impl ScopeEndSteps {
    pub(super) fn record_broken_wait(&mut self, node: &str) {
        let wait = self
            .broken_waits
            .entry(node.to_owned())
            .or_insert(BrokenWait {
                at: Instant::now(),
                unmatched_count: 0,
            });
        wait.unmatched_count = if self.handover.is_none() {
            wait.unmatched_count + 1
        } else {
            0
        };
    }

    /// Records a printed report or a lost error of `node`. Returns whether it is the first event
    /// after a broken wait.
    pub(super) fn take_broken_wait(&mut self, node: &str) -> bool {
        self.broken_waits
            .get_mut(node)
            .filter(|wait| wait.unmatched_count > 0)
            .map(|wait| wait.unmatched_count -= 1)
            .is_some()
    }

    pub(super) fn record_server_drop(&mut self, server: &ServerDrop) {
        self.drops.push_front(server.clone());
        self.drops.truncate(MAX_RECENT_DROPS);
    }

    pub(super) fn follows_teardown(&self, incident: &Incident, time: Instant) -> bool {
        exit_of(incident, time).is_some_and(|(node, at)| self.is_in_teardown(node, at))
    }

    pub(super) fn is_in_teardown(&self, node: &str, at: Instant) -> bool {
        self.teardowns_until(at)
            .any(|teardown| teardown.may_explain(node, at))
    }

    fn teardowns_until(&self, at: Instant) -> impl Iterator<Item = &ServerDrop> {
        self.teardowns
            .iter()
            .filter(move |(_, end)| at < *end + MAX_TEARDOWN_GAP)
            .map(|(first, _)| first)
    }

    /// Returns what the test dropped just before a peer exited with a status of its own.
    pub(super) fn dropped_before(&self, incident: &Incident) -> Option<PrecedingDrop> {
        let Incident::Exit(exit) = incident else {
            return None;
        };
        let recent = self
            .drops
            .iter()
            .filter(|server| exit.at < server.at + MAX_TEARDOWN_GAP);
        let server = self
            .teardowns_until(exit.at)
            .chain(recent)
            .find(|server| server.may_explain(&exit.node, exit.at));
        let is_returning = !self.is_open_to_tests
            && self.returned_at.is_some_and(|at| {
                at < exit.at + TEST_RETURN_WINDOW && exit.at < at + MAX_TEARDOWN_GAP
            });
        match server {
            _ if exit.ending.exit.is_trap() => None,
            Some(server) => Some(PrecedingDrop::Server(Arc::clone(&server.node))),
            None if exit.was_stopping() || !matches!(exit.ending.exit, Reason::Exited(_)) => None,
            None => is_returning.then_some(PrecedingDrop::Variables),
        }
    }

    /// Whether the end of the scope may have caused `incident`, which was recorded at `time`.
    pub(super) fn explains(&self, incident: &Incident, time: Instant) -> bool {
        if let Some((node, at)) = exit_of(incident, time) {
            return self.explains_exit(node, at);
        }
        let Some(wait) = incident.node().and_then(|node| self.broken_waits.get(node)) else {
            return false;
        };
        wait.at <= time
            && self
                .handover
                .as_ref()
                .is_none_or(|handover| time <= handover.at)
    }

    pub(super) fn explains_exit(&self, node: &str, at: Instant) -> bool {
        self.stops
            .iter()
            .any(|(since, others)| at > *since && !others.iter().any(|name| **name == *node))
    }

    /// Whether other tests may have been using `node` at `time`.
    pub(super) fn is_shared(&self, node: Option<&str>, time: Instant) -> bool {
        self.is_open_to_tests
            || self
                .handover
                .as_ref()
                .is_some_and(|handover| handover.covers(node, time))
    }

    /// Returns the policy of whoever owns `node` at `time`. `own` is the policy of the scope.
    pub(super) fn owner_policy(
        &self,
        node: Option<&str>,
        time: Instant,
        own: IncidentPolicy,
    ) -> IncidentPolicy {
        match &self.handover {
            Some(handover) if time > handover.at => {
                let is_in_last_stop = self.last_stop_at.is_some_and(|since| time >= since);
                let allowed = [Warning::Stop, Warning::Leak]
                    .into_iter()
                    .filter(|kind| is_in_last_stop && own.allows(*kind));
                allowed.fold(handover.policy, |policy, kind| policy.allowing(&[kind]))
            }
            // The test is only one of the users of this peer.
            Some(handover) if !self.is_open_to_tests && handover.covers(node, time) => {
                handover.policy.merge(IncidentPolicy {
                    is_strict: own.is_strict,
                    forbids_leaks: own.forbids_leaks,
                    ..IncidentPolicy::default()
                })
            }
            _ => own,
        }
    }
}

/// The peer and the time of an exit that was recorded at `time`.
fn exit_of(incident: &Incident, time: Instant) -> Option<(&str, Instant)> {
    match incident {
        Incident::Exit(exit) => Some((&exit.node, exit.at)),
        Incident::NestedCrash { node, .. } => Some((node, time)),
        _ => None,
    }
}
