//! The steps of a scope's end, which change how later incidents are judged.
//!
//! Three steps can make a healthy peer fail: the guards of a returning test drop their servers,
//! the scope fails the waits at its barriers, and the scope stops its peers. This module records
//! when each step happened, and says whether it may have caused an incident.
//!
//! Peers that outlive their test are handed over to the executable, whose policy then judges them.
//!
//! The drops of the first step are the *teardown*. A wait that the second step fails is *broken*.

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
    stops: Vec<ScopeStop>,
    /// When the code of the test first returned.
    returned_at: Option<Instant>,
    /// Whether the peers are those of a group or of the executable, which outlive the code that has
    /// started them.
    pub(super) is_open_to_tests: bool,
    /// The latest drops of servers, newest first.
    drops: VecDeque<ServerDrop>,
    teardowns: Vec<Teardown>,
    /// The first wait of each node that the end of the scope has failed.
    broken_waits: HashMap<String, BrokenWait>,
}

/// One occasion on which the scope began to stop peers.
struct ScopeStop {
    began_at: Instant,
    /// When the origin had read the output that the peers printed before `began_at`.
    output_read_at: Instant,
    /// The peers whose exits this stop cannot explain: those that were already exiting, and those
    /// that were not stopped.
    exempt: Vec<Arc<str>>,
}

/// A series of drops that ended with the return of the test.
struct Teardown {
    first_drop: ServerDrop,
    ended_at: Instant,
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
        time > self.at || node.is_some_and(|node| contains_name(&self.shared, node))
    }
}

/// A wait at a barrier that has failed because the scope has ended.
struct BrokenWait {
    at: Instant,
    /// How many of the node's broken waits have not been matched with an incident yet. Each can
    /// explain one printed report or lost error, as when the node unwraps the error of its wait.
    unmatched_count: usize,
}

impl ScopeEndSteps {
    /// Records that a wait of `node` fails because the scope has ended. Before the handover, each
    /// such wait can explain one later incident of the node.
    pub(super) fn record_broken_wait(&mut self, node: &str) {
        let wait = self
            .broken_waits
            .entry(node.to_owned())
            .or_insert(BrokenWait {
                at: Instant::now(),
                unmatched_count: 0,
            });

        if self.handover.is_none() {
            wait.unmatched_count += 1;
        } else {
            // This wait is for another test, so the node has got past its earlier broken waits.
            wait.unmatched_count = 0;
        }
    }

    /// Matches a new printed report or lost error of `node` with one of its broken waits, which is
    /// thereby used up. Returns `false` if none is left.
    pub(super) fn take_broken_wait(&mut self, node: &str) -> bool {
        match self.broken_waits.get_mut(node) {
            Some(wait) if wait.unmatched_count > 0 => {
                wait.unmatched_count -= 1;
                true
            }
            _ => false,
        }
    }

    pub(super) fn record_stop(
        &mut self,
        began_at: Instant,
        output_read_at: Instant,
        exempt: Vec<Arc<str>>,
    ) {
        self.stops.push(ScopeStop {
            began_at,
            output_read_at,
            exempt,
        });
    }

    pub(super) fn is_printed_after_stop(&self, read_at: Instant) -> bool {
        self.stops.iter().any(|stop| stop.output_read_at < read_at)
    }

    /// If a teardown led up to the return, `first_drop` is the drop with which it began.
    pub(super) fn record_test_return(&mut self, first_drop: Option<ServerDrop>) {
        self.returned_at.get_or_insert_with(Instant::now);
        if let Some(first_drop) = first_drop {
            self.teardowns.push(Teardown {
                first_drop,
                ended_at: Instant::now(),
            });
        }
    }

    /// Records that `node` outlives the scope, so that no teardown so far excuses its crash.
    pub(super) fn exempt_from_teardown(&mut self, node: &Arc<str>) {
        for teardown in &mut self.teardowns {
            teardown.first_drop.exempt.push(Arc::clone(node));
        }
    }

    pub(super) fn record_server_drop(&mut self, server: &ServerDrop) {
        self.drops.push_front(server.clone());
        self.drops.truncate(MAX_RECENT_DROPS);
    }

    /// Whether `incident` is an exit that a teardown may have caused.
    pub(super) fn follows_teardown(&self, incident: &Incident, recorded_at: Instant) -> bool {
        exit_of(incident, recorded_at).is_some_and(|(node, time)| self.is_in_teardown(node, time))
    }

    pub(super) fn is_in_teardown(&self, node: &str, time: Instant) -> bool {
        self.teardown_explaining(node, time).is_some()
    }

    /// Returns the first drop of a teardown that may have caused what `node` did at `time`.
    fn teardown_explaining(&self, node: &str, time: Instant) -> Option<&ServerDrop> {
        self.teardowns
            .iter()
            .filter(|teardown| time < teardown.ended_at + MAX_TEARDOWN_GAP)
            .map(|teardown| &teardown.first_drop)
            .find(|server| server.may_explain(node, time))
    }

    /// Returns a drop shortly before `time` that may have caused what `node` did then.
    fn recent_drop_explaining(&self, node: &str, time: Instant) -> Option<&ServerDrop> {
        self.drops
            .iter()
            .find(|server| time < server.at + MAX_TEARDOWN_GAP && server.may_explain(node, time))
    }

    /// Whether `time` lies just before or soon after the return of the test that owns the peers.
    fn is_near_test_return(&self, time: Instant) -> bool {
        if self.is_open_to_tests {
            return false;
        }
        let Some(returned_at) = self.returned_at else {
            return false;
        };

        // The test drops its variables before it returns, so their effect may come first.
        let is_late_enough = returned_at < time + TEST_RETURN_WINDOW;
        is_late_enough && time < returned_at + MAX_TEARDOWN_GAP
    }

    /// Returns what the test dropped just before the exit in `incident`. A dropped server can
    /// explain any exit but a trap; dropped variables explain only an exit status outside a stop.
    pub(super) fn dropped_before(&self, incident: &Incident) -> Option<PrecedingDrop> {
        let Incident::Exit(exit) = incident else {
            return None;
        };
        // No drop excuses a processor trap, such as a segmentation fault.
        if exit.ending.exit.is_trap() {
            return None;
        }

        let server = self
            .teardown_explaining(&exit.node, exit.at)
            .or_else(|| self.recent_drop_explaining(&exit.node, exit.at));
        if let Some(server) = server {
            return Some(PrecedingDrop::Server(Arc::clone(&server.node)));
        }

        let is_unasked_exit_status =
            !exit.was_stopping() && matches!(exit.ending.exit, Reason::Exited(_));
        if is_unasked_exit_status && self.is_near_test_return(exit.at) {
            return Some(PrecedingDrop::Variables);
        }
        None
    }

    /// Whether the end of the scope may have caused `incident`: an exit by stopping the peers, or
    /// another incident by failing a wait at a barrier.
    pub(super) fn explains(&self, incident: &Incident, recorded_at: Instant) -> bool {
        if let Some((node, exited_at)) = exit_of(incident, recorded_at) {
            return self.explains_exit(node, exited_at);
        }

        let Some(wait) = incident.node().and_then(|node| self.broken_waits.get(node)) else {
            return false;
        };
        // After the handover, the node works for other tests, whose incidents must not be excused.
        let precedes_handover = self
            .handover
            .as_ref()
            .is_none_or(|handover| recorded_at <= handover.at);
        wait.at <= recorded_at && precedes_handover
    }

    /// Whether the scope's stop of its peers may have caused the exit of `node`.
    pub(super) fn explains_exit(&self, node: &str, exited_at: Instant) -> bool {
        self.stops
            .iter()
            .any(|stop| exited_at > stop.began_at && !contains_name(&stop.exempt, node))
    }

    /// Whether other tests may have been using `node` at `time`.
    pub(super) fn is_shared(&self, node: Option<&str>, time: Instant) -> bool {
        self.is_open_to_tests
            || self
                .handover
                .as_ref()
                .is_some_and(|handover| handover.covers(node, time))
    }

    /// Returns the policy of whoever owns `node` at `time`: the scope, or the executable. In two
    /// cases, the executable's policy takes over a part of `scope_policy`.
    pub(super) fn owner_policy(
        &self,
        node: Option<&str>,
        time: Instant,
        scope_policy: IncidentPolicy,
    ) -> IncidentPolicy {
        let Some(handover) = &self.handover else {
            return scope_policy;
        };

        if time > handover.at {
            let is_in_last_stop = self.last_stop_at.is_some_and(|since| time >= since);
            if !is_in_last_stop {
                return handover.policy;
            }

            // No test is running when the executable stops its remaining peers. So the test that
            // has started a peer may allow the warnings about that stop.
            let mut policy = handover.policy;
            for kind in [Warning::Stop, Warning::Leak] {
                if scope_policy.allows(kind) {
                    policy = policy.allowing(&[kind]);
                }
            }
            return policy;
        }

        let is_shared_peer_of_test = !self.is_open_to_tests && handover.covers(node, time);
        if is_shared_peer_of_test {
            // The test is only one of the users of this peer, so it can make the policy
            // stricter, but cannot excuse anything.
            return handover.policy.merge(IncidentPolicy {
                is_strict: scope_policy.is_strict,
                forbids_leaks: scope_policy.forbids_leaks,
                ..IncidentPolicy::default()
            });
        }

        scope_policy
    }
}

fn contains_name(names: &[Arc<str>], node: &str) -> bool {
    names.iter().any(|name| **name == *node)
}

/// Returns the peer and the time of the exit, or `None` if `incident` is no exit.
fn exit_of(incident: &Incident, recorded_at: Instant) -> Option<(&str, Instant)> {
    match incident {
        Incident::Exit(exit) => Some((&exit.node, exit.at)),
        Incident::NestedCrash { node, .. } => Some((node, recorded_at)),
        _ => None,
    }
}
