//! The record of a fault that has begun.

use std::collections::BTreeMap;
use std::time::Duration;

use super::schedule::{Action, Schedule, Step, Target};

#[derive(Clone, Debug)]
pub(crate) struct Injection {
    /// The index of the step in its schedule.
    pub(super) index: usize,
    /// The step that repeats the fault.
    pub(super) played: Step,
    /// The roles that its nodes held, as far as they are known.
    pub(super) roles: Vec<String>,
    pub(super) ranks: Vec<usize>,
    /// Whether it was aimed at all nodes, perhaps as the same nodes as another fault.
    pub(super) is_of_all: bool,
    /// False if the fault found nothing to act on, or has not acted yet.
    pub(super) took_effect: bool,
    /// This time and `healed` count from the start of the attempt.
    pub(super) began: Duration,
    pub(super) healed: Option<Duration>,
}

impl Injection {
    /// Whether the fault has certainly done nothing. Other kinds of faults can fail a run before
    /// they take effect, as a custom one does with an error.
    pub(super) fn was_idle(&self) -> bool {
        let action = &self.played.action;
        self.healed.is_some()
            && !self.took_effect
            && (action.is_of_network() || *action == Action::Pause)
    }

    /// Names the fault, the roles of its nodes and its event. The latter two may be empty.
    pub(crate) fn circumstances(&self) -> [String; 3] {
        let fault = self.played.action.configured() + if self.is_of_all { " all" } else { "" };
        [
            fault,
            self.roles.join(", "),
            self.played
                .event()
                .map(ToString::to_string)
                .unwrap_or_default(),
        ]
    }
}

/// Returns the schedule that repeats the injected faults of `planned`.
pub(super) fn played(planned: &Schedule, injected: &[Injection]) -> Schedule {
    let steps: BTreeMap<usize, Step> = injected
        .iter()
        .map(|it| (it.index, it.played.clone()))
        .collect();
    let rest = planned.rest_after(steps.keys().copied());
    Schedule {
        steps: steps.into_values().collect(),
        rest,
        ..*planned
    }
}

/// Returns the faults that may have caused a failure at `time`, in the order in which they last
/// began.
pub(super) fn suspects(injected: &[Injection], time: Duration) -> Vec<Injection> {
    let early = injected
        .iter()
        .filter(|it| it.began < time && !it.was_idle());
    let mut suspects =
        Vec::from_iter(BTreeMap::from_iter(early.map(|it| (it.index, it.clone()))).into_values());
    suspects.sort_by_key(|it| it.began);
    suspects
}

/// Whether faults of two lanes have overlapped.
pub(super) fn has_overlap(injected: &[Injection]) -> bool {
    let timed = injected
        .iter()
        .filter(|it| it.played.trigger.is_none() && it.played.target != Target::Same);
    timed
        .clone()
        .zip(timed.skip(1))
        .any(|(one, next)| one.healed.is_some_and(|healed| next.began < healed))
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
            is_of_all: false,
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
            played(&planned, &injected),
            read("kill it for 1s when b\nwait 1s\npause 0 for 1s\nwait 5s")
        );
        let before = |second| {
            Vec::from_iter(
                suspects(&injected, Duration::from_secs(second))
                    .iter()
                    .map(|it| it.index),
            )
        };
        assert_eq!([1, 3, 4].map(before), [vec![], vec![2, 1], vec![1, 2]]);
    }
}
