//! Varies the faults of a test for one round of a campaign.
//!
//! A round leaves some faults out and repeats others, because a bug that needs many faults of one
//! kind is rare in an even mix (Groce et al., "Swarm Testing", 2012). It must not blame a system
//! for what its test never asked of it. So it keeps to the kinds, the targets and the ranges of
//! time that the test has set, and it lets a fault overlap others only if that destroys nothing
//! that the test's own faults spare.

use std::ops::Range;
use std::time::Duration;

use super::guide::{Guide, Kind};
use super::menu::{DrawError, GAPS, LASTING, Menu};
use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::dice::Dice;
use crate::nemesis::fault::{Aim, Fault};
use crate::nemesis::schedule::{Action, Event, Schedule, Step, Target};

/// What a round chooses from where the test has left the default: from an instant restart to a long
/// outage.
const LASTINGS: [Range<Duration>; 4] = [BRIEF, LASTING, LASTING, millis(2000, 4000)];
pub(super) const BRIEF: Range<Duration> = millis(0, 300);
/// After this time, an episode takes no further faults. A cluster without any rest accepts no
/// writes that it could lose.
const EPISODE: Duration = Duration::from_secs(5);
const SHORT_GAPS: Range<Duration> = millis(0, 200);
const DELAYS: [Range<Duration>; 4] = [millis(0, 0), millis(0, 10), millis(0, 50), millis(0, 300)];

const fn millis(from: u64, to: u64) -> Range<Duration> {
    Duration::from_millis(from)..Duration::from_millis(to)
}

/// What a round may add to the lanes of its test.
pub(crate) struct Extras<'a> {
    pub(crate) guide: Option<&'a mut Guide>,
    pub(crate) lane: bool,
    /// Triggers on a message that the guide has learned.
    pub(crate) ambush: bool,
}

/// Returns the schedule of one round. Without a guide, the seed alone decides it.
pub(crate) fn draw(
    menu: &Menu,
    seed: u64,
    duration: Duration,
    extras: Extras<'_>,
    check: impl Fn(&Step) -> Result<(), BadFault>,
) -> Result<Schedule, DrawError> {
    let varied = varied(menu, seed, extras);
    let (mut schedule, _) = varied.draw(seed, duration, check)?;
    let name = |action: &Action| match action {
        Action::TornPowerOff(_) => Action::PowerOff.configured(),
        action => action.configured(),
    };
    let has_lanes = menu
        .lanes
        .iter()
        .filter(|lane| lane.iter().any(|fault| fault.event.is_none()))
        .count()
        > 1;
    let destructive = menu
        .lanes
        .iter()
        .flatten()
        .filter(|fault| !has_lanes && !menu.may_overlap(fault));
    let destructive: Vec<String> = destructive.map(|fault| name(&fault.action)).collect();
    let gap = varied.gaps.map(|gaps| gaps.start).unwrap_or_default();
    add_rests(&mut schedule.steps, gap, |step| {
        destructive.contains(&name(&step.action))
    });
    Ok(schedule)
}

/// Postpones steps until `gap` after their episode: those that would prolong a long episode beyond
/// its first fault, and each second destructive one.
fn add_rests(steps: &mut [Step], gap: Duration, is_destructive: impl Fn(&Step) -> bool) {
    let ([mut shift, mut closes, mut end], mut has_destructive) = ([Duration::ZERO; 3], false);
    for step in steps {
        step.at += shift;
        if step.trigger.is_some() {
            continue;
        }
        if step.at < end && step.at >= closes
            || step.at < end + gap && has_destructive && is_destructive(step)
        {
            shift += end + gap - step.at;
            step.at = end + gap;
        }
        if step.at >= end {
            (closes, has_destructive) = (step.end().max(step.at + EPISODE), false);
        }
        (end, has_destructive) = (end.max(step.end()), has_destructive || is_destructive(step));
    }
}

fn varied(
    menu: &Menu,
    seed: u64,
    Extras {
        guide,
        lane,
        ambush,
    }: Extras<'_>,
) -> Menu {
    let mut round = Round {
        menu,
        dice: Dice::new(!seed),
        guide,
    };
    let mut lanes: Vec<Vec<Fault>> = menu.lanes.iter().map(|lane| round.mix(lane)).collect();
    let listed: Vec<&Fault> = menu.lanes.iter().flatten().collect();
    let spares: Vec<&Fault> = listed
        .iter()
        .copied()
        .filter(|it| it.event.is_none() && menu.may_overlap(it))
        .collect();
    // The functions of a custom fault may need a healthy cluster.
    if !spares.is_empty() && lanes.iter().flatten().all(|fault| fault.custom.is_none()) {
        if lane && round.dice.happens(0.5) {
            lanes.push(round.mix(&spares.iter().copied().cloned().collect::<Vec<_>>()));
        }
        if ambush && let Some((cause, triggers)) = round.ambush(&spares) {
            // A fault that may overlap others can join any lane.
            lanes[0].extend(cause.iter().chain(&cause).cloned());
            lanes.push(triggers);
        }
    }
    let may_hurry = menu.gaps.is_none() && listed.iter().all(|fault| menu.may_overlap(fault));
    let gaps = if may_hurry && round.dice.happens(0.5) {
        SHORT_GAPS
    } else {
        round.part_of(menu.gaps.as_ref().unwrap_or(&GAPS))
    };
    Menu {
        lanes,
        gaps: Some(gaps),
        ..menu.clone()
    }
}

pub(crate) struct Round<'a> {
    pub(crate) menu: &'a Menu,
    pub(in crate::nemesis) dice: Dice,
    pub(crate) guide: Option<&'a mut Guide>,
}

impl Round<'_> {
    /// Returns some of these faults, each once or twice. At least one of them needs no event, if
    /// there is such a fault.
    fn mix(&mut self, faults: &[Fault]) -> Vec<Fault> {
        let best = faults
            .iter()
            .map(|fault| self.weight(fault))
            .fold(0.0, f64::max);
        let mut timed: Vec<&Fault> = faults
            .iter()
            .filter(|fault| fault.event.is_none())
            .collect();
        let mut mix = Vec::from_iter((!timed.is_empty()).then(|| self.dice.take(&mut timed)));
        for fault in faults {
            let chance = if fault.event.is_some() {
                0.8
            } else {
                0.5 * self.weight(fault) / best
            };
            mix.extend(self.dice.happens(chance).then_some(fault));
        }
        mix.into_iter().map(|fault| self.timed(fault)).collect()
    }

    fn weight(&self, fault: &Fault) -> f64 {
        self.guide
            .as_ref()
            .map_or(1.0, |guide| guide.weight(&kind(fault)))
    }

    /// Chooses for how long the fault lasts in this round.
    fn timed(&mut self, fault: &Fault) -> Fault {
        let lasting = match fault.lasting.as_ref().or(self.menu.lasting.as_ref()) {
            Some(range) => self.part_of(range),
            None if fault.custom.is_some() => self.part_of(&LASTING),
            // Nothing happens while all nodes are down.
            None if matches!(fault.action, Action::Kill | Action::PowerOff)
                && self.menu.hits_all(fault) =>
            {
                BRIEF
            }
            None => self.dice.take(&mut LASTINGS.to_vec()),
        };
        fault.clone().lasting(lasting)
    }

    /// Returns the range, its first third or its last third.
    fn part_of(&mut self, Range { start, end }: &Range<Duration>) -> Range<Duration> {
        let third = Duration::from_millis(end.saturating_sub(*start).as_millis() as u64 / 3);
        self.dice.take(&mut vec![
            *start..*end,
            *start..*start + third,
            *end - third..*end,
        ])
    }

    /// Chooses a message that the guide has learned. Returns one of `faults` that this message
    /// follows, and one or two of them as its triggers.
    fn ambush(&mut self, faults: &[&Fault]) -> Option<(Option<Fault>, Vec<Fault>)> {
        let guide = self.guide.as_deref_mut()?;
        let text = guide.text(&mut self.dice)?;
        let cause = self.dice.weighted(
            faults
                .iter()
                .map(|fault| guide.follows(&text, &kind(fault))),
        );
        let weights: Vec<f64> = faults.iter().map(|fault| self.weight(fault)).collect();
        let mut triggers = Vec::new();
        for _ in 0..=self.dice.below(2) {
            let fault = faults[self.dice.weighted(weights.iter().copied())?];
            let aim = if matches!(fault.aim, Aim::Preferably(_)) {
                Aim::Usual
            } else {
                fault.aim.clone()
            };
            let (event, delay) = (
                Event::Line(text.clone()),
                self.dice.take(&mut DELAYS.to_vec()),
            );
            triggers.push(Fault {
                event: Some(event),
                delay: Some(delay),
                aim,
                ..self.timed(fault)
            });
        }
        Some((cause.map(|cause| self.timed(faults[cause])), triggers))
    }
}

fn kind(fault: &Fault) -> Kind {
    Kind::new(&fault.action, fault.role())
}

impl Menu {
    fn hits_all(&self, fault: &Fault) -> bool {
        match fault.aim {
            Aim::Fixed(Target::All) => true,
            Aim::Any(count) => count == self.nodes,
            _ => self.nodes == 1,
        }
    }

    /// Whether the fault destroys nothing, or no more than a fault that the test injects into all
    /// nodes at once.
    pub(super) fn may_overlap(&self, fault: &Fault) -> bool {
        let mut of_all = self
            .lanes
            .iter()
            .flatten()
            .filter(|other| self.hits_all(other));
        match fault.action {
            Action::Damage { .. } | Action::Custom(_) => false,
            // Together, two faults could exceed the skew that the system is meant to tolerate.
            Action::Clock(_) => false,
            Action::Kill => {
                of_all.any(|other| matches!(other.action, Action::Kill | Action::PowerOff))
            }
            Action::PowerOff => of_all
                .any(|other| other.action == Action::PowerOff && (other.is_torn || !fault.is_torn)),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::nemesis::file::parse;

    fn rounds(faults: &[Fault], times: Option<Range<Duration>>) -> impl Iterator<Item = Schedule> {
        let menu = Menu {
            lanes: vec![faults.to_vec()],
            lasting: times.clone(),
            gaps: times,
            nodes: 3,
        };
        let extras = || Extras {
            guide: None,
            lane: true,
            ambush: false,
        };
        (0..200).map(move |seed| {
            draw(&menu, seed, Duration::from_secs(20), extras(), |_| Ok(())).unwrap()
        })
    }

    fn overlap(schedule: &Schedule, actions: [Action; 2]) -> bool {
        let is_during = |one: &Step, other: &Step| {
            !std::ptr::eq(one, other) && (one.at..one.end()).contains(&other.at)
        };
        let of = |index: usize| {
            schedule
                .steps
                .iter()
                .filter(|step| step.action == actions[index])
                .collect::<Vec<_>>()
        };
        of(0)
            .iter()
            .any(|one| of(1).iter().any(|other| is_during(one, other)))
    }

    /// If this test fails, fix the code instead of updating the expected schedule.
    #[test]
    fn a_seed_gives_the_same_round_in_every_release() {
        let round = rounds(&[Fault::kill(), Fault::pause(), Fault::partition()], None)
            .nth(7)
            .unwrap();
        let pinned = "peer schedule 3\nwait 1.173s\nstart kill 1 for 3.044s\nwait 101ms\n\
                      pause 1 for 2.122s\nwait 1.279s\nstart partition 1 for 1.904s\nwait 1.03s\n\
                      pause 2 for 2.684s\nwait 3.38s\nend\n";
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
    fn rounds_differ_in_their_mix_and_timing() {
        let rounds: Vec<_> =
            rounds(&[Fault::kill(), Fault::pause(), Fault::partition()], None).collect();
        let mixes: BTreeSet<BTreeSet<_>> = rounds
            .iter()
            .map(|it| it.steps.iter().map(Step::fault).collect())
            .collect();
        assert_eq!(mixes.len(), 7, "{mixes:?}");
        assert!(
            rounds.iter().any(Schedule::has_overlaps) && !rounds.iter().all(Schedule::has_overlaps)
        );
        assert!(
            rounds
                .iter()
                .any(|round| round.steps.iter().all(|step| step.lasting < LASTING.start))
        );
    }

    #[test]
    fn kills_overlap_only_if_the_test_takes_all_nodes_down() {
        let kills = |faults: &[Fault]| {
            rounds(faults, None).any(|it| overlap(&it, [Action::Kill, Action::Kill]))
        };
        assert!(!kills(&[Fault::kill(), Fault::pause().of_all()]));
        assert!(kills(&[Fault::kill(), Fault::power_off().of_all()]));
        let losses = [Action::PowerOff, Action::PowerOff];
        assert!(
            !rounds(&[Fault::power_off(), Fault::kill().of_all()], None)
                .any(|it| overlap(&it, losses.clone()))
        );
    }

    /// Returns the faults of each episode.
    fn episodes(schedule: &Schedule) -> Vec<Vec<&Step>> {
        let mut episodes: Vec<Vec<&Step>> = Vec::new();
        for step in &schedule.steps {
            match episodes
                .last_mut()
                .filter(|last| last.iter().any(|other| step.at < other.end()))
            {
                Some(last) => last.push(step),
                None => episodes.push(vec![step]),
            }
        }
        episodes
    }

    #[test]
    fn the_cluster_recovers_after_a_few_seconds_and_between_destructive_faults() {
        for round in rounds(
            &[
                Fault::kill(),
                Fault::power_off().torn(),
                Fault::partition(),
                Fault::pause(),
            ],
            None,
        ) {
            for episode in episodes(&round) {
                let is_destructive =
                    |step: &&&Step| ![Action::Partition, Action::Pause].contains(&step.action);
                assert!(
                    episode.iter().filter(is_destructive).count() <= 1,
                    "{round}"
                );
                assert!(
                    episode.iter().all(|step| step.at < episode[0].at + EPISODE),
                    "{round}"
                );
            }
            assert_eq!(parse(&round.to_string(), |_| Ok(())), Ok(round));
        }
    }

    #[test]
    fn a_round_keeps_to_what_the_test_has_set() {
        let (times, leave) = (
            millis(400, 700),
            Fault::custom("leave", async |_| Ok(()), async |_| Ok(())),
        );
        for round in rounds(&[leave, Fault::pause().of("spare")], Some(times.clone())) {
            let has_custom = round.steps.iter().any(|step| step.action != Action::Pause);
            assert!(!(has_custom && round.has_overlaps()), "{round}");
            assert!(
                round.steps.iter().all(|step| times.contains(&step.lasting))
                    && times.contains(&round.steps[0].at)
            );
            assert!(
                round
                    .steps
                    .iter()
                    .all(|step| ["custom leave", "pause spare"].contains(&&*step.fault())),
                "{round}"
            );
        }
    }
}
