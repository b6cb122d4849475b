//! Generates a schedule from the faults of a test and a seed.

use std::ops::Range;
use std::time::Duration;

use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::dice::Dice;
use crate::nemesis::fault::{Aim, Fault};
use crate::nemesis::schedule::{Action, Holder, LONGEST, Schedule, Step, Target, Trigger};

/// The maximum number of faults in one lane.
const MOST: usize = 100_000;
pub(super) const LASTING: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(3);
pub(super) const GAPS: Range<Duration> = Duration::from_millis(500)..Duration::from_millis(1500);
/// The default time between an event and its fault.
const DELAY: Range<Duration> = Duration::ZERO..Duration::from_millis(50);
/// The most faults of a trigger that are armed together.
const IN_A_ROW: u64 = 3;

/// Why no schedule can be drawn from a menu.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DrawError {
    #[error("the duration of the run exceeds the maximum of 7 days")]
    TooLong,
    #[error(
        "the schedule has more than {MOST} faults; raise `gaps` (the time between faults) or \
         `lasting` (the duration of a fault)"
    )]
    TooMany,
    #[error("the fault `{name}`: {why}")]
    Fault { name: String, why: BadFault },
    #[error(transparent)]
    Step(#[from] BadFault),
}

/// The faults and time ranges from which a random schedule is generated.
#[derive(Clone, Debug)]
pub(crate) struct Menu {
    pub(crate) lanes: Vec<Vec<Fault>>,
    /// `None` stands for [`LASTING`] here, and for [`GAPS`] below.
    pub(crate) lasting: Option<Range<Duration>>,
    pub(crate) gaps: Option<Range<Duration>>,
    pub(crate) nodes: usize,
}

impl Menu {
    /// Generates each lane and each trigger on its own, and merges them. Also returns the lane of
    /// each step that is to overlap another lane.
    pub(crate) fn draw(
        &self,
        seed: u64,
        duration: Duration,
        check: impl Fn(&Step) -> Result<(), BadFault>,
    ) -> Result<(Schedule, Vec<Option<usize>>), DrawError> {
        if duration > LONGEST {
            return Err(DrawError::TooLong);
        }
        // The first lane uses the seed itself, so that another lane does not change it.
        let dice = |lane: usize| Dice::new(seed.wrapping_add((lane as u64) << 32));
        let (mut steps, mut total) = (Vec::new(), Duration::ZERO);
        for (number, fault) in self
            .lanes
            .iter()
            .flatten()
            .filter(|fault| fault.event.is_some())
            .enumerate()
        {
            let armed = self.armings(fault, dice(self.lanes.len() + number), duration, &check)?;
            steps.extend(armed.into_iter().map(|step| (step, None)));
        }
        let only_triggers =
            |lane: &&Vec<Fault>| !lane.is_empty() && lane.iter().all(|fault| fault.event.is_some());
        let has_lanes = self.lanes.len() - self.lanes.iter().filter(only_triggers).count() > 1;
        for (lane, faults) in self.lanes.iter().enumerate() {
            let timed: Vec<_> = faults
                .iter()
                .filter(|fault| fault.event.is_none())
                .cloned()
                .collect();
            let drawn = self.lane(&timed, dice(lane), duration, &check)?;
            total = total.max(drawn.end() + drawn.rest);
            steps.extend(
                drawn
                    .steps
                    .into_iter()
                    .map(|step| (step, has_lanes.then_some(lane))),
            );
        }
        steps.sort_by_key(|(step, _)| step.at);
        let (steps, lanes) = steps.into_iter().unzip();
        let mut schedule = Schedule {
            steps,
            ..Schedule::default()
        };
        schedule.rest = total - schedule.end();
        Ok((schedule, lanes))
    }

    fn gaps(&self) -> Range<Duration> {
        self.gaps.clone().unwrap_or(GAPS)
    }

    fn lasting(&self, fault: &Fault) -> Range<Duration> {
        fault
            .lasting
            .clone()
            .or(self.lasting.clone())
            .unwrap_or(LASTING)
    }

    /// Fails if the fault is invalid, or could hit a node that cannot take it. The result is the
    /// same for every seed.
    fn validate(
        &self,
        fault: &Fault,
        dice: &mut Dice,
        check: impl Fn(&Step) -> Result<(), BadFault>,
    ) -> Result<(), DrawError> {
        let checked = self.step(fault, Duration::ZERO, dice).and_then(|step| {
            let is_random = matches!(step.target, Target::Ranks(_)) && step.action != Action::Ring;
            let alone = |rank| Step {
                target: Target::Ranks(vec![rank]),
                ..step.clone()
            };
            check(&step)?;
            (0..self.nodes)
                .filter(|_| is_random)
                .try_for_each(|rank| check(&alone(rank)))
        });
        checked.map_err(|why| DrawError::Fault {
            name: fault.action.configured(),
            why,
        })
    }

    /// Generates the steps of a trigger. It is armed at the start, and again after each gap and
    /// duration.
    fn armings(
        &self,
        fault: &Fault,
        mut dice: Dice,
        duration: Duration,
        check: impl Fn(&Step) -> Result<(), BadFault>,
    ) -> Result<Vec<Step>, DrawError> {
        self.validate(fault, &mut dice, check)?;
        let (mut steps, mut at) = (Vec::new(), Duration::ZERO);
        while steps.is_empty() || at < duration {
            for _ in 0..=dice.below(IN_A_ROW) {
                steps.push(Step {
                    at,
                    ..self.step(fault, at, &mut dice)?
                });
            }
            if steps.len() > MOST {
                return Err(DrawError::TooMany);
            }
            at += dice.time(&self.gaps())? + dice.time(&self.lasting(fault))?;
        }
        Ok(steps)
    }

    /// Generates a lane in rounds, each of which contains every fault once. Stops when the next
    /// fault does not fit into `duration`, but always completes the first round.
    fn lane(
        &self,
        faults: &[Fault],
        mut dice: Dice,
        duration: Duration,
        check: impl Fn(&Step) -> Result<(), BadFault>,
    ) -> Result<Schedule, DrawError> {
        // Validate every fault first, so that an invalid fault is rejected with any seed, even if
        // the schedule would omit it.
        faults
            .iter()
            .try_for_each(|fault| self.validate(fault, &mut dice, &check))?;
        let (mut schedule, mut round) = (
            Schedule {
                rest: duration,
                ..Schedule::default()
            },
            Vec::new(),
        );
        while !faults.is_empty() {
            if round.is_empty() {
                round.extend(faults);
            }
            let now = schedule.steps.last().map(Step::end).unwrap_or_default();
            let step = self.step(dice.take(&mut round), now, &mut dice)?;
            let rest = schedule
                .rest
                .checked_sub(step.end() - now)
                .filter(|rest| *rest >= self.gaps().start);
            // Always complete the first round, so that a test cannot pass without running each of
            // its faults.
            if rest.is_none() && schedule.steps.len() >= faults.len() {
                break;
            }
            if schedule.steps.len() == MOST {
                return Err(DrawError::TooMany);
            }
            schedule.rest = rest.unwrap_or(self.gaps().start);
            schedule.steps.push(step);
        }
        Ok(schedule)
    }

    /// Generates a step that begins one gap after `now`.
    pub(in crate::nemesis) fn step(
        &self,
        fault: &Fault,
        now: Duration,
        dice: &mut Dice,
    ) -> Result<Step, BadFault> {
        let target = match (&fault.aim, fault.action == Action::Ring) {
            (Aim::Fixed(Target::All), true) => dice.order(self.nodes),
            (_, true) => {
                return Err(BadFault::Rule(
                    "a ring consists of all nodes, so it takes no target",
                ));
            }
            (Aim::Fixed(target), _) => target.clone(),
            (Aim::Any(count), _) => dice.ranks(*count, self.nodes)?,
            (Aim::Usual, _) if fault.event.is_some() => Target::Source,
            (Aim::Usual, _) if fault.action == Action::Partition => {
                dice.ranks((self.nodes / 2).max(1), self.nodes)?
            }
            (Aim::Usual | Aim::Preferably(_), _) => dice.ranks(1, self.nodes)?,
        };
        let holders = match (&fault.aim, &target) {
            (Aim::Preferably(role), Target::Ranks(ranks)) => vec![Holder {
                role: role.clone(),
                rank: ranks[0],
            }],
            _ => Vec::new(),
        };
        let (wait, lasting) = (dice.time(&self.gaps())?, dice.time(&self.lasting(fault))?);
        let action = match fault.action.clone() {
            _ if fault.stops_node && fault.custom.is_none() => {
                return Err(BadFault::Rule(
                    "only `Fault::custom(..)` takes `stops_node()`",
                ));
            }
            Action::PowerOff if fault.is_torn => Action::TornPowerOff(dice.seed()),
            _ if fault.is_torn => {
                return Err(BadFault::Rule("only `Fault::power_off()` can be `torn()`"));
            }
            Action::Damage { harm, pattern, .. } => Action::Damage {
                harm,
                seed: dice.seed(),
                pattern,
            },
            action => action,
        };
        let trigger = match (&fault.event, &fault.delay) {
            (Some(event), delay) => Some(Trigger {
                event: event.clone(),
                delay: dice.time(delay.as_ref().unwrap_or(&DELAY))?,
            }),
            (None, Some(_)) => {
                return Err(BadFault::Rule(
                    "`after(..)` needs `when(..)` or `when_synced(..)`",
                ));
            }
            (None, None) => None,
        };
        Ok(Step {
            at: now + wait,
            action,
            target,
            lasting,
            trigger,
            holders,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;

    fn drawn_beside(
        seed: u64,
        seconds: u64,
        beside: Vec<Vec<Fault>>,
    ) -> (Schedule, Vec<Option<usize>>) {
        let [one, two, three] = [1, 2, 3].map(Duration::from_secs);
        let faults = vec![
            Fault::isolate().of("leader"),
            Fault::partition(),
            Fault::kill().lasting(one..one),
        ];
        let menu = Menu {
            lanes: [vec![faults], beside].concat(),
            lasting: Some(one..three),
            gaps: Some(one..two),
            nodes: 5,
        };
        menu.draw(seed, Duration::from_secs(seconds), |_| Ok(()))
            .unwrap()
    }

    fn drawn(seed: u64, seconds: u64) -> Schedule {
        drawn_beside(seed, seconds, Vec::new()).0
    }

    fn other_lanes() -> Vec<Vec<Fault>> {
        let leave = Fault::custom("leave", async |_| Ok(()), async |_| Ok(()));
        vec![
            vec![Fault::ring(), Fault::flip_bit("*.Log")],
            vec![leave.of_any(2), Fault::truncate("a b")],
        ]
    }

    /// Users save seeds to reproduce failures. If this test fails, fix the code instead of updating
    /// the expected schedule.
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
            let Schedule { steps, rest, .. } = drawn(seed, 15);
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

    fn triggers() -> Vec<Vec<Fault>> {
        vec![vec![
            Fault::partition().when("Won"),
            Fault::kill().of_any(2).when_synced("wal/*"),
        ]]
    }

    /// If this test fails, fix the code instead of updating the expected schedule.
    #[test]
    fn a_seed_gives_the_same_triggers_in_every_release() {
        let pinned = "peer schedule 4\n\
            wait 0ns\npartition it for 1.866s when \"Won\" after 1ms\n\
            wait 0ns\npartition it for 2.988s when \"Won\" after 11ms\n\
            wait 0ns\nkill 1,2 for 2.109s when synced \"wal/*\" after 21ms\n\
            wait 1.038s\npartition 1,2 for 2.691s\n\
            wait 1.044s\nisolate leader for 1.26s\n\
            wait 1.317s\nkill 1 for 1s\nwait 1s\nend\n";
        assert_eq!(drawn_beside(7, 1, triggers()).0.to_string(), pinned);
    }

    #[test]
    fn triggers_leave_the_lanes_as_they_are_and_survive_their_file() {
        for seed in 0..100 {
            let (schedule, lanes) = drawn_beside(seed, 15, triggers());
            assert!(
                schedule
                    .steps
                    .iter()
                    .filter(|step| step.trigger.is_none())
                    .eq(&drawn(seed, 15).steps)
            );
            assert!(lanes.iter().all(Option::is_none));
            assert_eq!(
                (schedule.steps[0].at, &schedule.steps[0].target),
                (Duration::ZERO, &Target::Source)
            );
            assert_eq!(schedule.end() + schedule.rest, Duration::from_secs(15));
            assert_eq!(parse(&schedule.to_string(), |_| Ok(())), Ok(schedule));
        }
    }

    #[test]
    fn lanes_are_independent_and_survive_their_file() {
        for seed in 0..100 {
            let (schedule, lanes) = drawn_beside(seed, 15, other_lanes());
            let of_lane = |lane| {
                schedule
                    .steps
                    .iter()
                    .zip(&lanes)
                    .filter(move |(_, it)| **it == Some(lane))
                    .map(|it| it.0)
            };
            assert!(of_lane(0).eq(&drawn(seed, 15).steps));
            assert!(
                of_lane(1)
                    .zip(of_lane(1).skip(1))
                    .all(|(one, next)| one.end() < next.at)
            );
            assert!(schedule.has_overlaps());
            assert_eq!(schedule.end() + schedule.rest, Duration::from_secs(15));
            assert_eq!(parse(&schedule.to_string(), |_| Ok(())), Ok(schedule));
        }
    }
}
