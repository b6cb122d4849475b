//! Draws a round of version 5. It adds these to a [variation](super::variation), and keeps to the
//! same limits:
//!
//! | addition | an example of a bug that needs it |
//! |---|---|
//! | a second fault on the same node | a leader that trusts its lease when it resumes, while it is still cut off |
//! | a fault at a held sync | a new state that is saved before the snapshot to which it refers |
//! | torn writes, and crashes in a row | a recovery that does not cut off a partial record |
//! | patient clients | a deposed leader that acknowledges a write whose entry was replaced |
//! | faster clients, longer rounds | anything that needs a long log, as a snapshot does |

use std::ops::Range;
use std::time::Duration;

use peer_disk::Moment;

use super::guide::Guide;
use super::menu::{DrawError, GAPS, LASTING, Menu};
use super::variation::{self, BRIEF, Extras, Round};
use crate::history::Manner;
use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::dice::Dice;
use crate::nemesis::fault::{Aim, Fault};
use crate::nemesis::schedule::{Action, Event, Schedule, Step, Target};

/// The least time in which the faults of a varied round may begin.
pub(crate) const SHORTEST_ROUND: Duration = Duration::from_secs(5);
/// A long round takes this many times the test's duration, and fast clients pause for this many
/// times less.
const FACTOR: u32 = 4;
/// How many crashes follow a fault on its node, and how soon each does.
const CRASHES: usize = 3;
const SOON: Range<Duration> = Duration::ZERO..Duration::from_millis(800);
/// Longer than a fault and the reconnection after it.
const PATIENCE: Duration = Duration::from_secs(8);

/// What a test allows its rounds, besides its faults.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    pub(crate) duration: Duration,
    pub(crate) recovery: Duration,
    /// Only a test with the default faults tears. Many stores do not promise to survive that.
    pub(crate) may_tear: bool,
}

/// Returns the schedule of one round, and the time in which its faults may begin. Without a guide,
/// the seed alone decides both.
pub(crate) fn draw(
    menu: &Menu,
    seed: u64,
    terms: Terms,
    guide: Option<&mut Guide>,
    check: impl Fn(&Step) -> Result<(), BadFault>,
) -> Result<(Schedule, Duration), DrawError> {
    let mut round = Round {
        menu,
        dice: Dice::new(seed.rotate_left(32)),
        guide,
    };
    let [is_long, is_fast, is_patient, tears, pairs, holds, ambushes] =
        [0.06, 0.3, 0.5, 0.6, 0.4, 0.5, 0.85].map(|chance| round.dice.happens(chance));
    // A trigger would disturb the timing of a pair, and another lane the writes that a recovery has
    // to catch up with.
    let holds = holds
        && !pairs
        && round
            .guide
            .as_ref()
            .is_some_and(|guide| guide.knows_syncs());
    let duration = terms.duration * if is_long { FACTOR } else { 1 };
    let extras = Extras {
        guide: round.guide.as_deref_mut(),
        lane: !pairs && !holds,
        ambush: ambushes && !pairs && !holds,
    };
    let (mut schedule, time) = (
        variation::draw(menu, seed, duration, extras, check)?,
        duration.max(SHORTEST_ROUND),
    );
    let steps = &mut schedule.steps;
    steps.retain(|step| step.at < time);
    // The functions of a custom fault may need a healthy cluster.
    let may_add = !steps
        .iter()
        .any(|step| matches!(step.action, Action::Custom(_)));
    let timed = || steps.iter().filter(|step| step.trigger.is_none());
    if pairs
        && may_add
        && timed()
            .zip(timed().skip(1))
            .all(|(one, next)| one.end() <= next.at)
    {
        *steps = round.with_followers(steps)?;
    }
    if holds && may_add {
        steps.extend(round.sync_triggers(steps)?);
    }
    steps.sort_by_key(|step| step.at);
    for step in steps
        .iter_mut()
        .filter(|step| tears && terms.may_tear && step.action == Action::PowerOff)
    {
        // A completed sync leaves nothing to tear.
        if !matches!(step.event(), Some(Event::Sync(Moment::After, _))) {
            step.action = Action::TornPowerOff(round.dice.seed());
        }
    }
    if menu.gaps.is_none() && steps.iter().any(|step| step.trigger.is_none()) {
        // This leaves time for a last trigger, and keeps the passes of a shrunk schedule short.
        schedule.rest = GAPS.end;
    }
    let patience = is_patient.then(|| PATIENCE.min(terms.recovery / 3));
    Ok((
        Schedule {
            clients: Manner {
                patience,
                pace: (is_fast || is_long).then_some(FACTOR),
            },
            ..schedule
        },
        time,
    ))
}

impl Round<'_> {
    /// Adds faults on the same node to each step: one during it, or crashes just after it. The
    /// steps must not overlap.
    fn with_followers(&mut self, steps: &[Step]) -> Result<Vec<Step>, BadFault> {
        let (mut all, mut shift) = (Vec::new(), Duration::ZERO);
        for step in steps {
            let first = Step {
                at: step.at + shift,
                ..step.clone()
            };
            let followers = match self.nested(&first)? {
                Some(nested) => vec![nested],
                None => self.crashes(&first)?,
            };
            shift += followers.last().map_or(Duration::ZERO, |last| {
                last.end().saturating_sub(first.end())
            });
            all.extend([first].into_iter().chain(followers));
        }
        Ok(all)
    }

    /// Chooses a fault of the test, with a chance in proportion to its weight.
    fn choose(&mut self, weight: impl Fn(&Fault) -> f64) -> Option<Fault> {
        let mut timed = self
            .menu
            .lanes
            .iter()
            .flatten()
            .filter(|fault| fault.event.is_none());
        timed
            .nth(self.dice.weighted(timed.clone().map(&weight))?)
            .cloned()
    }

    /// Draws a step that begins at `at`. It lasts as wished, unless the test has set its time.
    fn step(
        &mut self,
        fault: &Fault,
        at: Duration,
        wish: Range<Duration>,
    ) -> Result<Step, BadFault> {
        let lasting = fault
            .lasting
            .clone()
            .or(self.menu.lasting.clone())
            .unwrap_or(wish);
        Ok(Step {
            at,
            ..self
                .menu
                .step(&fault.clone().lasting(lasting), at, &mut self.dice)?
        })
    }

    /// Returns a fault that begins during `first`. A node that is stopped and cut off runs again
    /// before it is reconnected, so that it acts on what it knew before.
    fn nested(&mut self, first: &Step) -> Result<Option<Step>, BadFault> {
        if first.action.ends_process() || self.dice.happens(0.15) {
            return Ok(None);
        }
        let at = if self.dice.happens(0.7) {
            first.at
        } else {
            self.dice.time(&(first.at..first.end()))?
        };
        let weight = |fault: &Fault| match &fault.action {
            action if !may_follow(fault, first, at) || is_alike(action, &first.action) => 0.0,
            Action::Pause | Action::Isolate | Action::Partition => 4.0,
            _ => 1.0,
        };
        let (Some(fault), left) = (self.choose(weight), first.end() - at) else {
            return Ok(None);
        };
        let wish = if fault.action.is_of_network() {
            left + SOON.end / 2..left + SOON.end
        } else {
            left / 2..left * 9 / 10
        };
        Ok(Some(Step {
            target: Target::Same,
            ..self.step(&fault, at, wish)?
        }))
    }

    /// Returns crashes that follow `first` and each other quickly, so that a recovery reads what
    /// the last one has written.
    fn crashes(&mut self, first: &Step) -> Result<Vec<Step>, BadFault> {
        let mut crashes: Vec<Step> = Vec::new();
        // A test that has set its gaps may need them for a recovery.
        while crashes.len() < CRASHES && self.menu.gaps.is_none() {
            let at = crashes.last().unwrap_or(first).end() + self.dice.time(&SOON)?;
            let weight = |fault: &Fault| match fault.action {
                Action::Kill if may_follow(fault, first, at) => 1.0,
                Action::PowerOff if may_follow(fault, first, at) => 3.0,
                _ => 0.0,
            };
            let Some(fault) = self.choose(weight) else {
                break;
            };
            crashes.push(Step {
                target: Target::Same,
                ..self.step(&fault, at, BRIEF)?
            });
        }
        Ok(crashes)
    }

    /// Arms triggers on learned syncs. Rare syncs come with the election as a fault begins, or with
    /// the recovery after it.
    fn sync_triggers(&mut self, steps: &[Step]) -> Result<Vec<Step>, BadFault> {
        let (menu, mut triggers) = (self.menu, Vec::new());
        let weight = |fault: &Fault| match fault.action {
            _ if fault.role().is_some() || !menu.may_overlap(fault) => 0.0,
            // A kill keeps the unsynced writes, and so leaves another state than a power loss.
            Action::Kill => 8.0,
            Action::PowerOff => 4.0,
            ref action => f64::from(action.is_of_network()),
        };
        for cause in steps.iter().filter(|step| step.trigger.is_none()) {
            for at in self
                .dice
                .happens(0.3)
                .then_some(cause.at)
                .into_iter()
                .chain([cause.end()])
            {
                let event = self.guide.as_deref_mut().and_then(Guide::sync);
                let Some(fault) = self.choose(weight).filter(|_| event.is_some()) else {
                    continue;
                };
                let wish = if fault.action.ends_process() {
                    BRIEF
                } else {
                    LASTING
                };
                triggers.push(self.step(
                    &Fault { event, ..fault }.after(Duration::ZERO..Duration::ZERO),
                    at,
                    wish,
                )?);
            }
        }
        Ok(triggers)
    }
}

/// Whether the test itself could aim `fault` at the nodes of `first` at that time, and the fault
/// adds no lasting harm.
fn may_follow(fault: &Fault, first: &Step, at: Duration) -> bool {
    let can_aim = match (&fault.aim, &first.target) {
        // Later, that node may have another role.
        (Aim::Fixed(Target::Role(_)), _) if at > first.at => false,
        (Aim::Fixed(target), first) => target == first,
        (Aim::Any(count), Target::Ranks(ranks)) => *count == ranks.len(),
        (Aim::Usual, Target::Ranks(ranks)) => ranks.len() == 1,
        (Aim::Usual, Target::Role(_)) => true,
        _ => false,
    };
    let adds_up = matches!(
        fault.action,
        Action::Damage { .. } | Action::Custom(_) | Action::Clock(_)
    );
    can_aim && !adds_up && first.trigger.is_none()
}

/// Whether one of the faults would hide the other on the same node.
fn is_alike(one: &Action, other: &Action) -> bool {
    one == other || one.is_of_network() && other.is_of_network()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::drawing::sightings::{Log, Sightings};
    use crate::nemesis::file::parse;
    use crate::nemesis::nodes::triggers::Sign;

    fn rounds(faults: &[Fault], may_tear: bool, mut guide: Option<Guide>) -> Vec<Schedule> {
        let menu = Menu {
            lanes: vec![faults.to_vec()],
            lasting: None,
            gaps: None,
            nodes: 3,
        };
        let terms = Terms {
            duration: Duration::from_secs(10),
            recovery: Duration::from_secs(30),
            may_tear,
        };
        (0..200)
            .map(|seed| {
                draw(&menu, seed, terms, guide.as_mut(), |_| Ok(()))
                    .unwrap()
                    .0
            })
            .collect()
    }

    fn usual() -> [Fault; 4] {
        [
            Fault::kill(),
            Fault::pause(),
            Fault::isolate(),
            Fault::power_off().of_all(),
        ]
    }

    /// If this test fails, fix the code instead of updating the expected schedule.
    #[test]
    fn a_seed_gives_the_same_round_in_every_release() {
        let round = rounds(&usual(), true, None).swap_remove(140);
        let pinned = "peer schedule 6\nclient_patience 8s\nclient_pace 4\n\
            wait 85ms\nstart pause 2 for 2.418s\nwait 0ns\nisolate same node for 2.951s\n\
            wait 7ms\ntorn_power_off 802809784 all for 36ms\n\
            wait 325ms\ntorn_power_off 1706845909 same node for 288ms\nwait 1.5s\nend\n";
        assert_eq!(
            Schedule {
                steps: round.steps[..4].to_vec(),
                ..round
            }
            .to_string(),
            pinned
        );
    }

    #[test]
    fn rounds_have_each_addition_and_survive_their_file() {
        let (mut guide, mut log) = (Guide::default(), Log::default());
        (0..2).for_each(|_| {
            log.add(
                Sign::Sync(Moment::After, "vote".as_ref()),
                0,
                Duration::ZERO,
            )
        });
        guide.learn(&Sightings::of(log, &[]), &[]);
        let rounds = rounds(&usual(), true, Some(guide));
        let is_nested =
            |pair: &[Step]| pair[1].target == Target::Same && pair[1].end() < pair[0].end();
        assert!(
            rounds
                .iter()
                .any(|round| round.steps.windows(2).any(is_nested))
        );
        assert!(
            rounds
                .iter()
                .flat_map(|round| &round.steps)
                .any(Step::holds_sync)
        );
        assert!(
            (1..30).contains(
                &rounds
                    .iter()
                    .filter(|round| round.end().as_secs() > 35)
                    .count()
            )
        );
        rounds
            .into_iter()
            .for_each(|round| assert_eq!(parse(&round.to_string(), |_| Ok(())), Ok(round)));
    }

    #[test]
    fn a_round_asks_no_more_than_its_test() {
        for round in rounds(
            &[
                Fault::pause(),
                Fault::power_off(),
                Fault::kill().of("spare"),
            ],
            false,
            None,
        ) {
            assert!(!round.to_string().contains("torn"), "{round}");
            for pair in round
                .steps
                .windows(2)
                .filter(|pair| pair[1].action.ends_process())
            {
                assert!(
                    !(pair[0].action.ends_process() && pair[1].at < pair[0].end()),
                    "{round}"
                );
                let aimed = if pair[1].target == Target::Same {
                    &pair[0]
                } else {
                    &pair[1]
                };
                assert!(
                    pair[1].action != Action::Kill || aimed.target == Target::Role("spare".into()),
                    "{round}"
                );
            }
        }
    }
}
