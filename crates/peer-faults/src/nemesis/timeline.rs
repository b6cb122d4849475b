//! The order in which the faults of a schedule begin and end.
//!
//! An *episode* is a stretch of time in which at least one fault is in effect. Without overlaps,
//! each fault is an episode of its own.
//!
//! The faults of all lanes are merged into this one order, so that a replay keeps their overlaps.

use std::collections::BTreeSet;
use std::time::Duration;

use super::schedule::{Schedule, Step, Target};

/// What happens to the step with this index.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Turn {
    Begin(usize),
    End(usize),
    /// The step begins to wait for the event of its trigger.
    Arm(usize),
}

/// Returns all turns in order, each with the time since the previous one. At equal times, an end
/// precedes the begin of a later step, so that those two faults do not overlap.
pub(super) fn turns(schedule: &Schedule) -> Vec<(Duration, Turn)> {
    let (mut turns, mut ends) = (Vec::new(), BTreeSet::new());
    for (index, step) in schedule.steps.iter().enumerate() {
        while let Some(&(end, ended)) = ends.first().filter(|(end, _)| *end <= step.at) {
            ends.pop_first();
            turns.push((end, Turn::End(ended)));
        }
        if step.trigger.is_some() {
            turns.push((step.at, Turn::Arm(index)));
        } else {
            turns.push((step.at, Turn::Begin(index)));
            ends.insert((step.end(), index));
        }
    }
    turns.extend(ends.into_iter().map(|(end, ended)| (end, Turn::End(ended))));
    let mut now = Duration::ZERO;
    turns
        .into_iter()
        .map(|(at, turn)| (at - std::mem::replace(&mut now, at), turn))
        .collect()
}

/// Returns for each step the gap before its episode, if the step is the first of that episode. The
/// arming of a trigger does not end a gap.
fn gaps(schedule: &Schedule) -> impl Iterator<Item = Option<Duration>> {
    let mut end = Duration::ZERO;
    schedule.steps.iter().map(move |step| {
        let gap = step.at.checked_sub(end);
        end = if step.trigger.is_some() {
            end
        } else {
            end.max(step.end())
        };
        gap
    })
}

/// Returns the sum of the gaps before the episodes.
pub(super) fn fault_free_time(schedule: &Schedule) -> Duration {
    gaps(schedule)
        .zip(&schedule.steps)
        .filter_map(|(gap, step)| gap.filter(|_| step.trigger.is_none()))
        .sum()
}

/// Returns the steps whose index `keeps` accepts. Those that overlapped keep their distance. The
/// time that the other steps took is cut out: no gap is longer than the gap before the original
/// episode. A step on the same node as a removed one takes over its target.
pub(super) fn only(schedule: &Schedule, keeps: impl Fn(usize) -> bool) -> Vec<Step> {
    let [mut gap, mut end, mut cut] = [Duration::ZERO; 3];
    let (mut steps, mut removed) = (Vec::new(), None);
    for (index, (step, own_gap)) in schedule.steps.iter().zip(gaps(schedule)).enumerate() {
        gap = own_gap.unwrap_or(gap);
        if step.trigger.is_none() && step.target != Target::Same {
            removed = (!keeps(index)).then_some(step);
        }
        if keeps(index) {
            let Step {
                target, holders, ..
            } = removed
                .take_if(|_| step.target == Target::Same)
                .unwrap_or(step)
                .clone();
            cut += step.at.saturating_sub(end + gap);
            end = end.max(step.end());
            steps.push(Step {
                at: step.at - cut,
                target,
                holders,
                ..step.clone()
            });
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::Turn::{Arm, Begin, End};
    use super::*;
    use crate::nemesis::file::{PINNED_3, PINNED_4, parse};

    fn read(lines: &str) -> Schedule {
        parse(&format!("peer schedule 3\n{lines}\nend"), |_| Ok(())).unwrap()
    }

    #[test]
    fn a_fault_that_begins_as_another_ends_does_not_overlap_it() {
        let schedule = read(
            "wait 1s\nstart mute 0 for 5s\nwait 2s\nkill 1 for 0s\nkill 2 for 3s\npause 0 for 1s",
        );
        let seconds: Vec<_> = turns(&schedule)
            .into_iter()
            .map(|(wait, turn)| (wait.as_secs(), turn))
            .collect();
        let overlapping = [
            (1, Begin(0)),
            (2, Begin(1)),
            (0, End(1)),
            (0, Begin(2)),
            (3, End(0)),
            (0, End(2)),
        ];
        assert_eq!(
            seconds,
            [&overlapping[..], &[(0, Begin(3)), (1, End(3))]].concat()
        );
    }

    #[test]
    fn without_overlaps_a_fault_keeps_its_own_gap() {
        let schedule =
            read("wait 1s\nkill 0 for 9s\nwait 2s\nkill 1 for 9s\nwait 3s\nkill 2 for 9s");
        assert_eq!(
            only(&schedule, |index| index != 1),
            read("wait 1s\nkill 0 for 9s\nwait 3s\nkill 2 for 9s").steps
        );
        assert_eq!(fault_free_time(&schedule).as_secs(), 6);
    }

    #[test]
    fn any_subset_keeps_the_order_of_its_turns() {
        let schedules = [PINNED_3, PINNED_4].map(|text| parse(text, |_| Ok(())).unwrap());
        for (schedule, subset) in schedules
            .iter()
            .flat_map(|it| (0..1 << it.steps.len()).map(move |subset| (it, subset)))
        {
            let keeps = |index: usize| subset >> index & 1 == 1;
            let renumber = |index| keeps(index).then(|| (0..index).filter(|it| keeps(*it)).count());
            let expected = turns(schedule)
                .into_iter()
                .filter_map(|(_, turn)| match turn {
                    Arm(index) => renumber(index).map(Arm),
                    Begin(index) => renumber(index).map(Begin),
                    End(index) => renumber(index).map(End),
                });
            let left = Schedule {
                steps: only(schedule, keeps),
                ..Schedule::default()
            };
            assert!(
                turns(&left).into_iter().map(|(_, turn)| turn).eq(expected),
                "{left}"
            );
        }
    }

    #[test]
    fn a_fault_on_the_same_node_keeps_its_node() {
        let schedule = read(
            "kill 0 for 1s\nmute 2 for 1s where leader is 2\npause same node for 1s\n\
             kill same node for 1s",
        );
        let left = read("kill 0 for 1s\npause 2 for 1s where leader is 2\nkill same node for 1s");
        assert_eq!(only(&schedule, |index| index != 1), left.steps);
    }
}
