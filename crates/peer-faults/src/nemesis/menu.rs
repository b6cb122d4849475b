//! Generates a schedule from the faults of a test and a seed.

use std::ops::Range;
use std::time::Duration;

use super::dice::Dice;
use super::fault::{Aim, Fault};
use super::schedule::{Action, LONGEST, Schedule, Step, Target};

/// The maximum number of faults in one lane.
const MOST: usize = 100_000;

/// The faults and time ranges from which a random schedule is generated.
#[derive(Debug)]
pub(super) struct Menu {
    pub(super) lanes: Vec<Vec<Fault>>,
    pub(super) lasting: Range<Duration>,
    pub(super) gaps: Range<Duration>,
    pub(super) nodes: usize,
}

impl Menu {
    /// Generates each lane on its own, and merges them. Also returns the lane of each step.
    pub(super) fn draw(
        &self,
        seed: u64,
        duration: Duration,
        check: impl Fn(&Step) -> Result<(), String>,
    ) -> Result<(Schedule, Vec<usize>), String> {
        if duration > LONGEST {
            return Err("the duration of the run exceeds the maximum of 7 days".to_owned());
        }
        let (mut steps, mut total) = (Vec::new(), Duration::ZERO);
        for (lane, faults) in self.lanes.iter().enumerate() {
            // The first lane uses the seed itself, so that another lane does not change it.
            let drawn = self.lane(faults, Dice::new(seed.wrapping_add((lane as u64) << 32)), duration, &check)?;
            total = total.max(drawn.end() + drawn.rest);
            steps.extend(drawn.steps.into_iter().map(|step| (step, lane)));
        }
        steps.sort_by_key(|(step, _)| step.at);
        let (steps, lanes) = steps.into_iter().unzip();
        let mut schedule = Schedule { steps, rest: Duration::ZERO };
        schedule.rest = total - schedule.end();
        Ok((schedule, lanes))
    }

    /// Generates a lane in rounds, each of which contains every fault once. Stops when the next fault does not fit
    /// into `duration`, but always completes the first round.
    fn lane(
        &self,
        faults: &[Fault],
        mut dice: Dice,
        duration: Duration,
        check: impl Fn(&Step) -> Result<(), String>,
    ) -> Result<Schedule, String> {
        // Validate every fault first, so that an invalid fault is rejected with any seed, even if the schedule would
        // omit it.
        for fault in faults {
            let checked = self.step(fault, Duration::ZERO, &mut dice).and_then(|step| check(&step));
            checked.map_err(|why| format!("the fault `{}`: {why}", fault.action.configured()))?;
        }
        let (mut schedule, mut round) = (Schedule { steps: Vec::new(), rest: duration }, Vec::new());
        while !faults.is_empty() {
            if round.is_empty() {
                round.extend(faults);
            }
            let now = schedule.steps.last().map(Step::end).unwrap_or_default();
            let step = self.step(dice.take(&mut round), now, &mut dice)?;
            let rest = schedule.rest.checked_sub(step.end() - now).filter(|rest| *rest >= self.gaps.start);
            // Always complete the first round, so that a test cannot pass without running each of its faults.
            if rest.is_none() && schedule.steps.len() >= faults.len() {
                break;
            }
            if schedule.steps.len() == MOST {
                return Err(format!(
                    "the schedule has more than {MOST} faults; raise `gaps` (the time between faults) or `lasting` \
                     (the duration of a fault)"
                ));
            }
            schedule.rest = rest.unwrap_or(self.gaps.start);
            schedule.steps.push(step);
        }
        Ok(schedule)
    }

    /// Generates a step that begins one gap after `now`.
    fn step(&self, fault: &Fault, now: Duration, dice: &mut Dice) -> Result<Step, String> {
        let target = match (&fault.aim, fault.action == Action::Ring) {
            (Aim::Fixed(Target::All), true) => dice.order(self.nodes),
            (_, true) => return Err("a ring consists of all nodes, so it takes no target".to_owned()),
            (Aim::Fixed(target), _) => target.clone(),
            (Aim::Any(count), _) => dice.ranks(*count, self.nodes)?,
            (Aim::Half, _) => dice.ranks((self.nodes / 2).max(1), self.nodes)?,
        };
        let (wait, lasting) = (dice.time(&self.gaps)?, dice.time(fault.lasting.as_ref().unwrap_or(&self.lasting))?);
        let action = match fault.action.clone() {
            _ if fault.stops_node && fault.custom.is_none() => {
                return Err("only `Fault::custom(..)` takes `stops_node()`".to_owned());
            }
            Action::PowerOff if fault.is_torn => Action::TornPowerOff(dice.seed()),
            _ if fault.is_torn => return Err("only `Fault::power_off()` can be `torn()`".to_owned()),
            Action::Damage { harm, pattern, .. } => Action::Damage { harm, seed: dice.seed(), pattern },
            action => action,
        };
        Ok(Step { at: now + wait, action, target, lasting })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;

    fn drawn_beside(seed: u64, seconds: u64, beside: Vec<Vec<Fault>>) -> (Schedule, Vec<usize>) {
        let [one, two, three] = [1, 2, 3].map(Duration::from_secs);
        let faults = vec![Fault::isolate().of("leader"), Fault::partition(), Fault::kill().lasting(one..one)];
        let menu = Menu { lanes: [vec![faults], beside].concat(), lasting: one..three, gaps: one..two, nodes: 5 };
        menu.draw(seed, Duration::from_secs(seconds), |_| Ok(())).unwrap()
    }

    fn drawn(seed: u64, seconds: u64) -> Schedule {
        drawn_beside(seed, seconds, Vec::new()).0
    }

    fn other_lanes() -> Vec<Vec<Fault>> {
        let leave = Fault::custom("leave", async |_| Ok(()), async |_| Ok(()));
        vec![vec![Fault::ring(), Fault::flip_bit("*.Log")], vec![leave.of_any(2), Fault::truncate("a b")]]
    }

    /// Users save seeds to reproduce failures. If this test fails, fix the code instead of updating the expected
    /// schedule.
    #[test]
    fn a_seed_gives_the_same_schedule_in_every_release() {
        let pinned = "peer schedule 1\n\
            wait 1.038s\npartition 1,2 for 2.691s\n\
            wait 1.044s\nisolate leader for 1.26s\n\
            wait 1.317s\nkill 1 for 1s\n\
            wait 1.66s\npartition 2,4 for 2.489s\nwait 2.501s\nend\n";
        assert_eq!(drawn(7, 15).to_string(), pinned);
        assert_ne!(drawn(8, 15), drawn(7, 15));
    }

    #[test]
    fn every_fault_has_its_turn_and_the_times_add_up() {
        for seed in 0..100 {
            let Schedule { steps, rest } = drawn(seed, 15);
            for action in [Action::Isolate, Action::Partition, Action::Kill] {
                assert!(steps[..3].iter().any(|step| step.action == action));
            }
            assert_eq!(steps[steps.len() - 1].end() + rest, Duration::from_secs(15));
            assert_eq!(drawn(seed, 1).steps[..], steps[..3]);
        }
    }

    /// If this test fails, fix the code instead of updating the expected schedule.
    #[test]
    fn a_seed_gives_the_same_lanes_in_every_release() {
        let pinned = "peer schedule 3\n\
            wait 1.038s\nstart partition 1,2 for 2.691s\n\
            wait 410ms\nstart flip_bit 719437113 \"*.Log\" 3 for 2.428s\n\
            wait 129ms\ntruncate 2723236650 \"a b\" 3 for 2.401s\n\
            wait 795ms\nstart isolate leader for 1.26s\n\
            wait 280ms\nstart ring 4,3,2,1,0 for 2.449s\n\
            wait 623ms\nstart custom leave 0,4 for 2.784s\n\
            wait 1.674s\nkill 1 for 1s\nwait 1.11s\nend\n";
        assert_eq!(drawn_beside(7, 1, other_lanes()).0.to_string(), pinned);
    }

    #[test]
    fn lanes_are_independent_and_survive_their_file() {
        for seed in 0..100 {
            let (schedule, lanes) = drawn_beside(seed, 15, other_lanes());
            let of_lane = |lane| schedule.steps.iter().zip(&lanes).filter(move |(_, it)| **it == lane).map(|it| it.0);
            assert!(of_lane(0).eq(&drawn(seed, 15).steps));
            assert!(of_lane(1).zip(of_lane(1).skip(1)).all(|(one, next)| one.end() < next.at));
            assert!(schedule.has_overlaps());
            assert_eq!(schedule.end() + schedule.rest, Duration::from_secs(15));
            assert_eq!(parse(&schedule.to_string(), |_| Ok(())), Ok(schedule));
        }
    }
}
