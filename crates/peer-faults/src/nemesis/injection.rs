//! The record of a fault that has begun.

use std::collections::BTreeMap;
use std::time::Duration;

use super::schedule::{Action, Schedule, Step};

/// One run of a step. A schedule with several passes has several injections for each step.
#[derive(Clone, Debug)]
pub(crate) struct Injection {
    /// The index of the step in its schedule.
    pub(super) index: usize,
    /// The step as it was played, with the ranks and roles that a replay needs.
    pub(super) played: Step,
    /// The roles that the hit nodes held, as far as they are known.
    pub(super) roles: Vec<String>,
    /// The ranks of the hit nodes.
    pub(super) ranks: Vec<usize>,
    /// Whether the fault was aimed at all nodes, either directly or through `same node`.
    pub(super) targets_all: bool,
    /// False if the fault found nothing to act on, or has not acted yet.
    pub(super) took_effect: bool,
    /// This time and `healed` count from the start of the attempt.
    pub(super) began: Duration,
    pub(super) healed: Option<Duration>,
}

/// What a campaign counts an injection under.
pub(crate) struct Circumstances {
    /// The name of the fault, as the test has configured it.
    pub(crate) fault: String,
    /// The roles of the hit nodes, separated by commas. Empty if none is known.
    pub(crate) roles: String,
    /// The event that has triggered the fault. Empty if the fault has no trigger.
    pub(crate) event: String,
}

impl Injection {
    /// Whether the fault has ended without any effect, so that it cannot have caused a failure.
    pub(super) fn was_idle(&self) -> bool {
        // Only network faults and pauses qualify. Any other fault can fail a run before it takes
        // effect, as a custom fault does when its function returns an error.
        let action = &self.played.action;
        let is_harmless_without_effect = action.is_network_fault() || *action == Action::Pause;
        self.healed.is_some() && !self.took_effect && is_harmless_without_effect
    }

    /// Names the fault, the roles of its nodes and its event.
    pub(crate) fn circumstances(&self) -> Circumstances {
        let mut fault = self.played.action.configured_name();
        if self.targets_all {
            fault.push_str(" all");
        }
        let roles = self.roles.join(", ");
        let event = self.played.event().map(ToString::to_string);
        Circumstances {
            fault,
            roles,
            event: event.unwrap_or_default(),
        }
    }
}

/// Returns the schedule that repeats the injected faults of `planned`. A step that ran in several
/// passes appears as it was last played.
pub(super) fn played_schedule(planned: &Schedule, injected: &[Injection]) -> Schedule {
    let mut steps = BTreeMap::new();
    for injection in injected {
        steps.insert(injection.index, injection.played.clone());
    }

    let rest = planned.rest_after(steps.keys().copied());
    Schedule {
        steps: steps.into_values().collect(),
        rest,
        ..*planned
    }
}

/// Returns the faults that may have caused a failure at `failed_at`. Each step appears once, and
/// the order is that in which the steps last began.
pub(super) fn suspects(injected: &[Injection], failed_at: Duration) -> Vec<Injection> {
    let mut last_by_step = BTreeMap::new();
    for injection in injected {
        if injection.began < failed_at && !injection.was_idle() {
            last_by_step.insert(injection.index, injection);
        }
    }

    let mut suspects: Vec<Injection> = last_by_step.into_values().cloned().collect();
    suspects.sort_by_key(|suspect| suspect.began);
    suspects
}

/// Whether faults of two lanes have overlapped. Triggers and steps on the `same node` do not count,
/// because they overlap other faults even with a single lane.
pub(super) fn have_lanes_overlapped(injected: &[Injection]) -> bool {
    let lane_faults: Vec<&Injection> = injected
        .iter()
        .filter(|injection| injection.played.is_independent())
        .collect();
    lane_faults
        .windows(2)
        .any(|pair| pair[0].healed.is_some_and(|healed| pair[1].began < healed))
}

#[cfg(test)]
impl Injection {
    /// A fault on rank 0 that lasts as long as its step says.
    pub(super) fn example(schedule: &Schedule, index: usize, began: Duration) -> Self {
        let played = schedule.steps[index].clone();
        let healed = Some(began + played.lasting);
        Self {
            index,
            played,
            roles: Vec::new(),
            ranks: vec![0],
            targets_all: false,
            took_effect: true,
            began,
            healed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;

    #[test]
    fn only_the_faults_that_began_are_played_again() {
        let read =
            |lines: &str| parse(&format!("peer schedule 4\n{lines}\nend"), |_| Ok(())).unwrap();
        let planned = read(
            "kill it for 1s when a\nkill it for 1s when b\nwait 1s\npause 0 for 1s\nwait 5s\n\
             kill 1 for 1s",
        );
        let injected = [(2, 1), (1, 2), (2, 3)]
            .map(|(index, began)| Injection::example(&planned, index, Duration::from_secs(began)));
        assert_eq!(
            played_schedule(&planned, &injected),
            read("kill it for 1s when b\nwait 1s\npause 0 for 1s\nwait 5s")
        );

        let before = |second| -> Vec<usize> {
            let suspects = suspects(&injected, Duration::from_secs(second));
            suspects.iter().map(|suspect| suspect.index).collect()
        };
        assert_eq!([1, 3, 4].map(before), [vec![], vec![2, 1], vec![1, 2]]);
    }
}
