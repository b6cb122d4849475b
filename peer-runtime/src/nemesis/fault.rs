//! The kinds of faults that a test can request, and the generation of a schedule from them and a seed.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::schedule::{Action, LONGEST, Schedule, Step, Target};

/// The maximum number of faults in a schedule.
const MOST: usize = 100_000;

/// A kind of fault for a [`Nemesis`](super::Nemesis). By default it hits one random node.
///
/// Needs the feature `faults`.
///
/// Network faults require a test with `network`. They affect only traffic between nodes, so the test can still reach
/// every node.
///
/// ```no_run
/// # use peer::{nemesis::Fault, prelude::*};
/// let faults = [
///     Fault::isolate().of("leader").lasting(Duration::from_secs(3)..Duration::from_secs(5)),
///     Fault::kill().of_any(2),
///     Fault::power_off().of_all(),
/// ];
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Fault {
    action: Action,
    is_torn: bool,
    aim: Aim,
    lasting: Option<Range<Duration>>,
}

#[derive(Clone, Debug)]
enum Aim {
    Any(usize),
    Half,
    Fixed(Target),
}

impl Fault {
    fn new(action: Action) -> Self {
        Self { action, is_torn: false, aim: Aim::Any(1), lasting: None }
    }

    /// Kills the nodes, and restarts them when the fault ends.
    pub fn kill() -> Self {
        Self::new(Action::Kill)
    }

    /// Pauses the nodes, and resumes them when the fault ends.
    pub fn pause() -> Self {
        Self::new(Action::Pause)
    }

    /// Kills the nodes, discards what they have not synced, and restarts them when the fault ends. Needs `disks`.
    pub fn power_off() -> Self {
        Self::new(Action::PowerOff)
    }

    /// Delays each disk sync on the target nodes by `delay`. Requires a test with `disks`.
    pub fn delay_syncs(delay: Duration) -> Self {
        Self::new(Action::DelaySyncs(delay))
    }

    /// Cuts the target nodes off from all other nodes. The target nodes can still reach each other.
    pub fn isolate() -> Self {
        Self::new(Action::Isolate)
    }

    /// Splits the cluster in two. By default one side is a random half of the nodes, rounded down.
    pub fn partition() -> Self {
        Self { aim: Aim::Half, ..Self::new(Action::Partition) }
    }

    /// Drops the packets that the target nodes send to other nodes. The target nodes still receive packets.
    pub fn mute() -> Self {
        Self::new(Action::Mute)
    }

    /// Delays the packets from and to the nodes.
    pub fn delay(delay: Duration) -> Self {
        Self::new(Action::Delay(delay))
    }

    /// Drops a fraction of the packets from and to the target nodes. `share` is between 0 and 1.
    pub fn loss(share: f64) -> Self {
        Self::new(Action::Loss(share))
    }

    /// Makes a [`power_off`](Self::power_off) keep a part of the unsynced changes, as [`Disk::tear`](crate::Disk::tear)
    /// does. The schedule has a seed for each such power loss. The power fails during the node's next sync, if one
    /// begins within 250 ms. For any other fault, [`run`](super::Nemesis::run) fails.
    pub fn torn(self) -> Self {
        Self { is_torn: true, ..self }
    }

    /// Targets the node that has this [`role`](super::Nemesis::role) when the fault begins.
    pub fn of(self, role: &str) -> Self {
        Self { aim: Aim::Fixed(Target::Role(role.to_owned())), ..self }
    }

    /// Targets `count` randomly chosen nodes.
    pub fn of_any(self, count: usize) -> Self {
        Self { aim: Aim::Any(count), ..self }
    }

    /// Targets all nodes at once.
    pub fn of_all(self) -> Self {
        Self { aim: Aim::Fixed(Target::All), ..self }
    }

    /// Sets how long this fault lasts, overriding [the nemesis's setting](super::Nemesis::lasting).
    pub fn lasting(self, range: Range<Duration>) -> Self {
        Self { lasting: Some(range), ..self }
    }
}

/// The faults and time ranges from which a random schedule is generated.
#[derive(Debug)]
pub(super) struct Menu {
    pub(super) faults: Vec<Fault>,
    pub(super) lasting: Range<Duration>,
    pub(super) gaps: Range<Duration>,
    pub(super) nodes: usize,
}

impl Menu {
    /// Generates a schedule in rounds, each of which contains every fault once. Stops when the next fault does not fit
    /// into `duration`, but always completes the first round.
    pub(super) fn draw(
        &self,
        seed: u64,
        duration: Duration,
        check: impl Fn(&Step) -> Result<(), String>,
    ) -> Result<Schedule, String> {
        if duration > LONGEST {
            return Err("the duration of the run exceeds the maximum of 7 days".to_owned());
        }
        let mut dice = Dice(Xoshiro256PlusPlus::seed_from_u64(seed));
        // Validate every fault first, so that an invalid fault is rejected with any seed, even if the schedule would
        // omit it.
        for fault in &self.faults {
            let checked = self.step(fault, &mut dice).and_then(|step| check(&step));
            checked.map_err(|why| format!("the fault `{}`: {why}", fault.action))?;
        }
        let (mut schedule, mut round) = (Schedule { steps: Vec::new(), rest: duration }, Vec::new());
        while !self.faults.is_empty() {
            if round.is_empty() {
                round.extend(&self.faults);
            }
            let step = self.step(dice.take(&mut round), &mut dice)?;
            let rest = schedule.rest.checked_sub(step.wait + step.lasting).filter(|rest| *rest >= self.gaps.start);
            // Always complete the first round, so that a test cannot pass without running each of its faults.
            if rest.is_none() && schedule.steps.len() >= self.faults.len() {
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

    fn step(&self, fault: &Fault, dice: &mut Dice) -> Result<Step, String> {
        let target = match &fault.aim {
            Aim::Fixed(target) => target.clone(),
            Aim::Any(count) => dice.ranks(*count, self.nodes)?,
            Aim::Half => dice.ranks((self.nodes / 2).max(1), self.nodes)?,
        };
        let (wait, lasting) = (dice.time(&self.gaps)?, dice.time(fault.lasting.as_ref().unwrap_or(&self.lasting))?);
        let action = match fault.action {
            action if !fault.is_torn => action,
            Action::PowerOff => Action::TornPowerOff(dice.0.next_u64() >> 32),
            _ => return Err("only `Fault::power_off()` can be `torn()`".to_owned()),
        };
        Ok(Step { wait, action, target, lasting })
    }
}

/// The source of random choices. It uses only the generator's raw output, because a new release of `rand` may change
/// how ranges and shuffles are computed.
struct Dice(Xoshiro256PlusPlus);

impl Dice {
    fn take<T>(&mut self, items: &mut Vec<T>) -> T {
        items.remove((self.0.next_u64() % items.len() as u64) as usize)
    }

    fn ranks(&mut self, count: usize, nodes: usize) -> Result<Target, String> {
        if !(1..=nodes).contains(&count) {
            return Err(format!("it cannot hit {count} of {nodes} nodes"));
        }
        let mut ranks: Vec<usize> = (0..nodes).collect();
        while ranks.len() > count {
            self.take(&mut ranks);
        }
        Ok(Target::Ranks(ranks))
    }

    fn time(&mut self, range: &Range<Duration>) -> Result<Duration, String> {
        let width = range.end.checked_sub(range.start).filter(|_| range.end <= LONGEST);
        let width = width
            .ok_or_else(|| format!("the range {range:?} must not end before it starts, and must not exceed 7 days"))?;
        Ok(range.start + Duration::from_millis(self.0.next_u64() % (width.as_millis() as u64).max(1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(seed: u64, seconds: u64) -> Schedule {
        let [one, two, three] = [1, 2, 3].map(Duration::from_secs);
        let faults = vec![Fault::isolate().of("leader"), Fault::partition(), Fault::kill().lasting(one..one)];
        let menu = Menu { faults, lasting: one..three, gaps: one..two, nodes: 5 };
        menu.draw(seed, Duration::from_secs(seconds), |_| Ok(())).unwrap()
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
            let total = steps.iter().fold(rest, |total, step| total + step.wait + step.lasting);
            assert_eq!(total, Duration::from_secs(15));
            assert_eq!(drawn(seed, 1).steps[..], steps[..3]);
        }
    }
}
