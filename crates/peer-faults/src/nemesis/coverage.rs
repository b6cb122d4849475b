//! Raises a caveat for each fault and each overlap that a run was to have, but did not have.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use peer_runtime::verdicts::incidents::Incidents;
use peer_runtime::verdicts::pending_warning::{PendingWarning, WarningMessage};

use super::schedule::{Step, listed};

pub(super) struct FaultCoverage<'a> {
    incidents: &'a Incidents,
    steps: &'a [Step],
    is_drawn: bool,
    /// For each step, the caveat that it never ran.
    not_run: Vec<PendingWarning>,
    /// The caveats that replace those once a fault has begun, until it has an effect.
    idle: RefCell<HashMap<(String, Option<usize>), PendingWarning>>,
    /// For each step, the caveat that its lane never overlapped another, if it has a lane.
    alone: Vec<Option<PendingWarning>>,
    /// For each step of a schedule file that has taken effect, the caveat that it missed its
    /// overlap in every pass.
    missed: RefCell<HashMap<usize, Option<PendingWarning>>>,
}

impl<'a> FaultCoverage<'a> {
    /// Raises the incidents in advance. In a drawn schedule, all steps that come from the same
    /// configured fault share one caveat. In a schedule file, each step has its own. `lanes` has
    /// the lane of each step.
    pub(super) fn new(
        incidents: &'a Incidents,
        steps: &'a [Step],
        is_drawn: bool,
        lanes: &[Option<usize>],
    ) -> Self {
        let raise = |step: &Step, fault| match step.trigger {
            Some(_) => incidents.raise_warning(WarningMessage::TriggerNotFired(fault)),
            None => incidents.raise_warning(WarningMessage::FaultNotRun(fault)),
        };
        let mut shared = HashMap::new();
        let caveat_of = |step: &Step| match is_drawn {
            true => shared
                .entry(step.fault())
                .or_insert_with(|| raise(step, step.fault()))
                .clone(),
            false => raise(step, step.to_string()),
        };
        let not_run = steps.iter().map(caveat_of).collect();
        let mut faults = BTreeMap::<_, BTreeSet<_>>::new();
        for (step, lane) in steps
            .iter()
            .zip(lanes)
            .filter_map(|(step, lane)| Some((step, (*lane)?)))
        {
            faults.entry(lane).or_default().insert(step.fault());
        }
        let raise = |(lane, faults)| {
            (
                lane,
                incidents.raise_warning(WarningMessage::LaneNeverOverlapped(listed(faults))),
            )
        };
        let of_lane: BTreeMap<_, _> = faults.into_iter().map(raise).collect();
        let alone = lanes
            .iter()
            .map(|lane| lane.map(|lane| of_lane[&lane].clone()))
            .collect();
        Self {
            incidents,
            steps,
            is_drawn,
            not_run,
            idle: RefCell::default(),
            alone,
            missed: RefCell::default(),
        }
    }

    pub(super) fn began(&self, step: usize) {
        if self.not_run[step].active_message().is_some() {
            let key = self.key(step);
            self.idle.borrow_mut().insert(
                key.clone(),
                self.incidents
                    .raise_warning(WarningMessage::FaultIdle(key.0)),
            );
            self.not_run[step].withdraw();
        }
    }

    /// Returns the name of a step's fault, and the step itself unless it shares its caveat.
    fn key(&self, step: usize) -> (String, Option<usize>) {
        if self.is_drawn {
            (self.steps[step].fault(), None)
        } else {
            (self.steps[step].to_string(), Some(step))
        }
    }

    /// Records that `step` took effect. It was to begin during the steps `planned`, and did begin
    /// during `actual`.
    pub(super) fn ran(&self, step: usize, planned: &BTreeSet<usize>, actual: &BTreeSet<usize>) {
        self.idle
            .borrow()
            .get(&self.key(step))
            .inspect(|caveat| caveat.withdraw());
        for other in actual
            .iter()
            .filter(|other| self.steps[**other].trigger.is_none())
        {
            [step, *other]
                .iter()
                .filter_map(|step| self.alone.get(*step)?.as_ref())
                .for_each(PendingWarning::withdraw);
        }
        let mut missed = self.missed.borrow_mut();
        if self.is_drawn || planned.is_subset(actual) {
            missed
                .insert(step, None)
                .flatten()
                .inspect(PendingWarning::withdraw);
        } else {
            let during = listed(planned.difference(actual).map(|other| &self.steps[*other]));
            let doubt = WarningMessage::OverlapMissed {
                fault: self.steps[step].to_string(),
                during,
            };
            missed
                .entry(step)
                .or_insert_with(|| Some(self.incidents.raise_warning(doubt)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;

    fn lines(is_drawn: bool, lanes: &[Option<usize>]) -> Vec<String> {
        let text = "peer schedule 3\nstart kill 0 for 2s\nstart pause 1 for 2s\nmute 2 for 1s\nend";
        let (incidents, schedule) = (
            Incidents::new(Default::default()),
            parse(text, |_| Ok(())).unwrap(),
        );
        let coverage = FaultCoverage::new(&incidents, &schedule.steps, is_drawn, lanes);
        (0..3).for_each(|step| coverage.began(step));
        coverage.ran(0, &[].into(), &[].into());
        coverage.ran(1, &[0].into(), &[].into());
        coverage.ran(2, &[0, 1].into(), &[1].into());
        incidents
            .unsettled()
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn a_lane_that_overlapped_nothing_is_named() {
        let line = "the lane of the nemesis with `kill` never overlapped a fault of another lane";
        assert_eq!(lines(true, &[0, 1, 2].map(Some)), [line]);
        assert!(lines(true, &[]).is_empty());
    }

    #[test]
    fn a_trigger_without_an_effect_differs_from_one_that_never_fired() {
        let text = "peer schedule 4\nkill it for 1s when a\nkill it for 1s when b\n\
                    kill it for 1s when b\nend";
        let (incidents, schedule) = (
            Incidents::new(Default::default()),
            parse(text, |_| Ok(())).unwrap(),
        );
        let coverage = FaultCoverage::new(&incidents, &schedule.steps, true, &[]);
        (1..3).for_each(|step| coverage.began(step));
        let lines: Vec<_> = incidents
            .unsettled()
            .iter()
            .map(ToString::to_string)
            .collect();
        let not_fired = "the trigger `kill when \"a\"` of the nemesis never fired";
        let idle = "of the nemesis never ran with any effect: it began";
        assert!(
            matches!(&lines[..], [a, b] if a.contains(not_fired) && b.contains(idle)),
            "{lines:?}"
        );
        coverage.ran(2, &[].into(), &[].into());
        assert_eq!(incidents.unsettled().len(), 1);
    }

    #[test]
    fn a_replay_names_each_overlap_that_it_missed() {
        let lines = lines(false, &[]);
        assert!(
            lines[0].contains("`pause 1 for 2s` of the nemesis did not overlap `kill 0 for 2s`,"),
            "{lines:?}"
        );
        assert_eq!(lines.len(), 2);
    }
}
