//! The record of a fault that has begun.

use std::time::Duration;

use super::schedule::{Schedule, Step, Target};

#[derive(Clone, Debug)]
pub(crate) struct Injection {
    /// The index of the step in its schedule.
    pub(super) index: usize,
    /// The step that repeats the fault.
    pub(super) played: Step,
    /// The roles that its nodes held, as far as they are known.
    pub(super) roles: Vec<String>,
    /// False if the fault found nothing to act on, or has not acted yet.
    pub(super) took_effect: bool,
    /// This time and `healed` count from the start of the attempt.
    pub(super) began: Duration,
    pub(super) healed: Option<Duration>,
}

impl Injection {
    /// Describes the configured fault, if it has a trigger.
    pub(crate) fn trigger(&self) -> Option<String> {
        self.played.trigger.is_some().then(|| self.played.fault())
    }

    /// Names the fault, the roles of its nodes and its event. The latter two may be empty.
    pub(crate) fn circumstances(&self) -> [String; 3] {
        let Step { action, target, .. } = &self.played;
        let fault = action.configured() + if *target == Target::All { " all" } else { "" };
        [fault, self.roles.join(", "), self.played.event().map(ToString::to_string).unwrap_or_default()]
    }
}

/// Returns the schedule that repeats the injected faults of `planned`. Also returns how many of its steps it takes to
/// include all that began before `time`.
pub(super) fn played(planned: &Schedule, injected: &[Injection], time: Duration) -> (Schedule, usize) {
    let mut injected: Vec<_> = injected.iter().collect();
    injected.sort_by_key(|injection| injection.index);
    let early = injected.iter().rposition(|injection| injection.began < time).map_or(0, |last| last + 1);
    let mut played = Schedule { steps: injected.iter().map(|it| it.played.clone()).collect(), rest: planned.rest };
    // The last step may be a trigger whose event came only just before the next step was due.
    if let Some(next) = planned.steps.get(injected.last().map_or(0, |last| last.index + 1)) {
        played.rest = played.rest.max(next.at.saturating_sub(played.end()));
    }
    (played, early)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;

    #[test]
    fn only_the_faults_that_began_are_played_again() {
        let read = |lines: &str| parse(&format!("peer schedule 4\n{lines}\nend"), |_| Ok(())).unwrap();
        let planned =
            read("kill it for 1s when a\nkill it for 1s when b\nwait 1s\npause 0 for 1s\nwait 5s\nkill 1 for 1s");
        let injected = [(2, 1), (1, 2)].map(|(index, began)| Injection {
            index,
            played: planned.steps[index].clone(),
            roles: Vec::new(),
            took_effect: true,
            began: Duration::from_secs(began),
            healed: None,
        });
        let again = read("kill it for 1s when b\nwait 1s\npause 0 for 1s\nwait 5s");
        assert_eq!(played(&planned, &injected, Duration::MAX), (again, 2));
        assert_eq!(played(&planned, &injected, Duration::from_secs(1)).1, 0);
    }
}
