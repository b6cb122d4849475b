//! Draws a round of version 5. It adds these to a [variation](super::variation), and keeps to the same limits:
//!
//! | addition | an example of a bug that needs it |
//! |---|---|
//! | a second fault on the same node | a leader that trusts its lease when it resumes, while it is still cut off |
//! | a fault at a held sync | a new state that is saved before the snapshot to which it refers |
//! | torn writes | a recovery that does not cut off a partial record |
//! | patient clients | a deposed leader that acknowledges a write whose entry was replaced |
//! | faster clients, longer rounds | anything that needs a long log, as a snapshot does |

use std::time::Duration;

use peer_disk::Moment;

use super::dice::Dice;
use super::fault::{Aim, Fault};
use super::guide::Guide;
use super::menu::{GAPS, Menu};
use super::schedule::{Action, Event, Schedule, Step, Target};
use super::variation::{self, BRIEF, Extras, Round};
use crate::history::Manner;

/// The least time in which the faults of a varied round may begin.
pub(super) const SHORTEST_ROUND: Duration = Duration::from_secs(5);
/// A long round takes this many times the test's duration, and fast clients pause for this many times less.
const FACTOR: u32 = 4;
/// Longer than a fault and the reconnection after it.
const PATIENCE: Duration = Duration::from_secs(8);

/// What a test allows its rounds, besides its faults.
#[derive(Clone, Copy)]
pub(super) struct Terms {
    pub(super) duration: Duration,
    pub(super) recovery: Duration,
    /// Only the default faults tear. Many stores do not promise to survive that, and their tests list their faults.
    pub(super) may_tear: bool,
}

/// Returns the schedule of one round, and the time in which its faults may begin. Without a guide, the seed alone decides
/// both.
pub(super) fn draw(
    menu: &Menu,
    seed: u64,
    terms: Terms,
    guide: Option<&mut Guide>,
    check: impl Fn(&Step) -> Result<(), String>,
) -> Result<(Schedule, Duration), String> {
    let mut round = Round { menu, dice: Dice::new(seed.rotate_left(32)), guide };
    let [is_long, is_fast, is_patient, tears, pairs, holds, ambushes] =
        [0.06, 0.3, 0.5, 0.5, 0.4, 0.35, 0.6].map(|chance| round.dice.happens(chance));
    let holds = holds && round.guide.as_ref().is_some_and(|guide| guide.knows_syncs());
    let duration = terms.duration * if is_long { FACTOR } else { 1 };
    let extras = Extras { guide: round.guide.as_deref_mut(), lane: !pairs, ambush: ambushes && !holds };
    let (mut schedule, time) = (variation::draw(menu, seed, duration, extras, check)?, duration.max(SHORTEST_ROUND));
    let steps = &mut schedule.steps;
    steps.retain(|step| step.at < time);
    // The functions of a custom fault may need a healthy cluster.
    let may_add = !steps.iter().any(|step| matches!(step.action, Action::Custom(_)));
    let timed = || steps.iter().filter(|step| step.trigger.is_none());
    if pairs && may_add && timed().zip(timed().skip(1)).all(|(one, next)| one.end() <= next.at) {
        *steps = round.with_followers(steps)?;
    }
    if holds && may_add {
        steps.extend(round.sync_triggers(steps)?);
    }
    steps.sort_by_key(|step| step.at);
    for step in steps.iter_mut().filter(|step| tears && terms.may_tear && step.action == Action::PowerOff) {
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
    Ok((Schedule { clients: Manner { patience, pace: (is_fast || is_long).then_some(FACTOR) }, ..schedule }, time))
}

impl Round<'_> {
    /// Adds a fault on the same node to each step, during it or just after it. The steps must not overlap.
    fn with_followers(&mut self, steps: &[Step]) -> Result<Vec<Step>, String> {
        let (mut all, mut shift) = (Vec::new(), Duration::ZERO);
        for step in steps {
            let first = Step { at: step.at + shift, ..step.clone() };
            let second = self.follower(&first)?;
            shift += second.as_ref().map_or(Duration::ZERO, |second| second.end().saturating_sub(first.end()));
            all.extend([first].into_iter().chain(second));
        }
        Ok(all)
    }

    fn follower(&mut self, first: &Step) -> Result<Option<Step>, String> {
        let (menu, is_nested) = (self.menu, !first.action.ends_process() && self.dice.happens(0.75));
        let fits = |fault: &&Fault| may_follow(fault, first) && !(is_nested && is_alike(&fault.action, &first.action));
        let mut faults: Vec<&Fault> = menu.lanes.iter().flatten().filter(fits).collect();
        // A test that has set its gaps may need them for a recovery.
        if faults.is_empty() || !is_nested && menu.gaps.is_some() {
            return Ok(None);
        }
        let fault = self.dice.take(&mut faults);
        let at = match is_nested {
            true if self.dice.happens(0.5) => first.at,
            true => self.dice.time(&(first.at..first.end()))?,
            false => first.end() + self.dice.time(&BRIEF)?,
        };
        let step = menu.step(&self.timed(fault), at, &mut self.dice)?;
        Ok(Some(Step { at, target: Target::Same, holders: Vec::new(), ..step }))
    }

    /// Arms a trigger on a learned sync as each fault begins or ends, since rare syncs come with elections and recoveries.
    fn sync_triggers(&mut self, steps: &[Step]) -> Result<Vec<Step>, String> {
        let (menu, mut triggers) = (self.menu, Vec::new());
        let fits = |fault: &&Fault| fault.event.is_none() && fault.role().is_none() && menu.may_overlap(fault);
        let faults: Vec<&Fault> = menu.lanes.iter().flatten().filter(fits).collect();
        let weights = faults.iter().map(|fault| if fault.action == Action::PowerOff { 6.0 } else { 1.0 });
        for cause in steps.iter().filter(|step| step.trigger.is_none()) {
            let event = self.guide.as_deref_mut().and_then(Guide::sync);
            let Some((chosen, event)) = self.dice.weighted(weights.clone()).zip(event) else { break };
            let fault =
                Fault { event: Some(event), ..self.timed(faults[chosen]) }.after(Duration::ZERO..Duration::ZERO);
            let at = if self.dice.happens(0.5) { cause.at } else { cause.end() };
            triggers.push(Step { at, ..menu.step(&fault, at, &mut self.dice)? });
        }
        Ok(triggers)
    }
}

/// Whether the test itself could aim `fault` at the nodes of `first`, and a second such fault adds no lasting harm.
fn may_follow(fault: &Fault, first: &Step) -> bool {
    let can_aim = match (&fault.aim, &first.target) {
        (Aim::Fixed(target), first) => target == first,
        (Aim::Any(count), Target::Ranks(ranks)) => *count == ranks.len(),
        (Aim::Usual, Target::Ranks(ranks)) => ranks.len() == 1,
        (Aim::Usual, Target::Role(_)) => true,
        _ => false,
    };
    let adds_up = matches!(fault.action, Action::Damage { .. } | Action::Custom(_) | Action::Clock(_));
    can_aim && !adds_up && fault.event.is_none() && first.trigger.is_none()
}

/// Whether one of the faults would hide the other on the same node.
fn is_alike(one: &Action, other: &Action) -> bool {
    one == other || one.is_of_network() && other.is_of_network()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;
    use crate::nemesis::sightings::{Log, Sightings};
    use crate::nemesis::triggers::Sign;

    fn rounds(faults: &[Fault], may_tear: bool, mut guide: Option<Guide>) -> Vec<Schedule> {
        let menu = Menu { lanes: vec![faults.to_vec()], lasting: None, gaps: None, nodes: 3 };
        let terms = Terms { duration: Duration::from_secs(10), recovery: Duration::from_secs(30), may_tear };
        (0..200).map(|seed| draw(&menu, seed, terms, guide.as_mut(), |_| Ok(())).unwrap().0).collect()
    }

    fn usual() -> [Fault; 4] {
        [Fault::kill(), Fault::pause(), Fault::isolate(), Fault::power_off().of_all()]
    }

    /// If this test fails, fix the code instead of updating the expected schedule.
    #[test]
    fn a_seed_gives_the_same_round_in_every_release() {
        let texts = rounds(&usual(), true, None).into_iter().map(|round| round.to_string());
        let has_all = |(_, text): &(usize, String)| {
            ["same", "start", "torn", "patience", "pace"].iter().all(|it| text.contains(it))
        };
        let pinned = "PINNED";
        assert_eq!(texts.enumerate().find(has_all), Some((0, pinned.to_owned())));
    }

    #[test]
    fn rounds_have_each_addition_and_survive_their_file() {
        let (mut guide, mut log) = (Guide::default(), Log::default());
        (0..2).for_each(|_| log.add(Sign::Sync(Moment::After, "vote".as_ref()), 0, Duration::ZERO));
        guide.learn(&Sightings::of(log, &[]), &[]);
        let rounds = rounds(&usual(), true, Some(guide));
        let is_nested = |pair: &[Step]| pair[1].target == Target::Same && pair[1].end() < pair[0].end();
        assert!(rounds.iter().any(|round| round.steps.windows(2).any(is_nested)));
        assert!(rounds.iter().flat_map(|round| &round.steps).any(Step::holds_sync));
        assert!((1..30).contains(&rounds.iter().filter(|round| round.end().as_secs() > 35).count()));
        rounds.into_iter().for_each(|round| assert_eq!(parse(&round.to_string(), |_| Ok(())), Ok(round)));
    }

    #[test]
    fn a_round_asks_no_more_than_its_test() {
        for round in rounds(&[Fault::pause(), Fault::power_off(), Fault::kill().of("spare")], false, None) {
            assert!(!round.to_string().contains("torn"), "{round}");
            for pair in round.steps.windows(2).filter(|pair| pair[1].action.ends_process()) {
                assert!(!(pair[0].action.ends_process() && pair[1].at < pair[0].end()), "{round}");
                let aimed = if pair[1].target == Target::Same { &pair[0] } else { &pair[1] };
                assert!(pair[1].action != Action::Kill || aimed.target == Target::Role("spare".into()), "{round}");
            }
        }
    }
}
