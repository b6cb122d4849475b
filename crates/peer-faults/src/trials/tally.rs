//! Adds up the rounds of a campaign. Everything that it keeps has a limit, because a campaign may
//! run all night.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peer_report::campaign::{Campaign, CampaignFinding, FaultCoverage};
use peer_report::foreign::log_lines::message_pattern;

use super::cause::{FailureCause, KnownCauses};
use crate::nemesis::{Circumstances, UntestedFaults};

/// How many causes get a finding, and thus a bundle.
const MAX_FINDINGS: usize = 20;
/// How many combinations of a fault, its roles and its event are counted.
const MAX_COVERAGE_ROWS: usize = 1_000;
const MAX_EVENTS: usize = 1_000;
const MAX_WARNINGS: usize = 50;

pub(super) struct Tally {
    pub(super) summary: Campaign,
    pub(super) untested: UntestedFaults,
    /// The cause of each finding, in the order of `summary.findings`.
    pub(super) causes: KnownCauses,
}

/// The run in which a failure has occurred.
#[derive(Clone, Copy)]
pub(super) struct FailedRun {
    /// For a run of the shrinker, this is the round from which its schedule comes.
    pub(super) round: u32,
    pub(super) seed: u64,
    /// For a run of the shrinker: the index of the finding that it shrank.
    pub(super) while_shrinking: Option<usize>,
    /// The time since the start of the campaign.
    pub(super) after: Duration,
}

/// What one round has done.
pub(super) struct PlayedRound {
    pub(super) faults: Vec<Circumstances>,
    /// How often each rare message and each sync has occurred.
    pub(super) events: BTreeMap<String, usize>,
    pub(super) operations: usize,
    pub(super) has_failed: bool,
}

impl Tally {
    pub(super) fn new(summary: Campaign) -> Self {
        Self {
            summary,
            untested: UntestedFaults::default(),
            causes: KnownCauses::default(),
        }
    }

    pub(super) fn count_round(&mut self, round: PlayedRound) {
        self.summary.rounds += 1;
        if round.has_failed {
            self.summary.failed_rounds += 1;
        }
        self.summary.faults += round.faults.len();
        self.summary.operations += round.operations;

        self.count_events(round.events);
        self.count_coverage(round.faults, round.has_failed);
    }

    fn count_events(&mut self, events: BTreeMap<String, usize>) {
        let known = &mut self.summary.events;
        for (event, count) in events {
            if known.len() < MAX_EVENTS || known.contains_key(&event) {
                let seen = known.entry(event).or_default();
                seen.count += count;
                seen.rounds += 1;
            }
        }
    }

    /// Counts the faults of one round. A [`FaultCoverage`] counts each of its faults, but each
    /// round only once.
    fn count_coverage(&mut self, faults: Vec<Circumstances>, has_failed: bool) {
        let mut rows_of_round = BTreeSet::new();
        for circumstances in faults {
            let Some(index) = self.find_or_add_row(circumstances) else {
                continue;
            };
            let row = &mut self.summary.fault_coverage[index];
            row.count += 1;

            let is_first_in_round = rows_of_round.insert(index);
            if is_first_in_round {
                row.rounds += 1;
                if has_failed {
                    row.failed += 1;
                }
            }
        }
    }

    /// Returns the index of the row in `fault_coverage`, or `None` if it is new and the list is
    /// full.
    fn find_or_add_row(&mut self, circumstances: Circumstances) -> Option<usize> {
        let Circumstances {
            fault,
            roles,
            event,
        } = circumstances;
        let fault_coverage = &mut self.summary.fault_coverage;
        let known = fault_coverage
            .iter()
            .position(|row| row.fault == fault && row.role == roles && row.event == event);
        if known.is_some() {
            return known;
        }
        if fault_coverage.len() >= MAX_COVERAGE_ROWS {
            return None;
        }

        fault_coverage.push(FaultCoverage {
            fault,
            role: roles,
            event,
            ..FaultCoverage::default()
        });
        Some(fault_coverage.len() - 1)
    }

    /// Adds a failure to the finding with its cause. Returns the index of that finding if it is
    /// new. A run of the shrinker counts only for a new cause, because it is meant to fail.
    pub(super) fn count_failure(&mut self, cause: &FailureCause, run: FailedRun) -> Option<usize> {
        if let Some(index) = self.causes.position(cause) {
            if run.while_shrinking.is_none() {
                self.summary.findings[index].count += 1;
            }
            return None;
        }
        if self.summary.findings.len() == MAX_FINDINGS {
            self.summary.unlisted_failures += 1;
            return None;
        }

        self.causes.add(cause.clone());
        self.summary.findings.push(CampaignFinding {
            anomaly: cause.anomaly(),
            round: run.round,
            while_shrinking: run.while_shrinking,
            seed: run.seed,
            after: run.after,
            count: 1,
            ..CampaignFinding::default()
        });
        Some(self.summary.findings.len() - 1)
    }

    /// Counts a warning. Warnings that differ only in numbers and names count as the same. Returns
    /// whether this one was added to the list, which requires that it is new and within the limit.
    pub(super) fn count_warning(&mut self, text: &str) -> bool {
        let warnings = &mut self.summary.warnings;
        let text_pattern = message_pattern(text);
        let known = warnings
            .iter_mut()
            .find(|(known, _)| message_pattern(known) == text_pattern);
        if let Some((_, count)) = known {
            *count += 1;
            return false;
        }
        if warnings.len() >= MAX_WARNINGS {
            return false;
        }

        warnings.push((text.to_owned(), 1));
        true
    }

    /// Returns the text of each listed warning.
    pub(super) fn warning_texts(&self) -> Vec<String> {
        let warnings = &self.summary.warnings;
        warnings.iter().map(|(text, _)| text.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(round: u32) -> FailedRun {
        FailedRun {
            round,
            seed: 7,
            while_shrinking: None,
            after: Duration::ZERO,
        }
    }

    #[test]
    fn a_run_of_the_shrinker_counts_only_for_a_new_cause() {
        let mut tally = Tally::new(Campaign::default());
        let [first, second] = ["1", "2"].map(|status| FailureCause::Exit(status.to_owned()));
        let shrinking = FailedRun {
            while_shrinking: Some(0),
            ..round(3)
        };

        assert_eq!(tally.count_failure(&first, round(3)), Some(0));
        assert_eq!(tally.count_failure(&second, shrinking), Some(1));
        assert_eq!(tally.count_failure(&second, shrinking), None);
        assert_eq!(tally.count_failure(&second, round(4)), None);

        let findings = tally.summary.findings.iter();
        let counts = findings.map(|finding| (finding.while_shrinking, finding.count));
        assert!(counts.eq([(None, 1), (Some(0), 2)]));
    }

    #[test]
    fn a_fault_counts_each_time_but_its_round_once() {
        let mut tally = Tally::new(Campaign::default());
        let kill = |role: &str| Circumstances {
            fault: "kill".to_owned(),
            roles: role.to_owned(),
            event: String::new(),
        };

        tally.count_round(PlayedRound {
            faults: vec![kill("leader"), kill(""), kill("leader")],
            events: [].into(),
            operations: 5,
            has_failed: true,
        });
        tally.count_round(PlayedRound {
            faults: vec![kill("leader")],
            events: [].into(),
            operations: 2,
            has_failed: false,
        });

        let Campaign {
            rounds,
            failed_rounds: failed,
            faults,
            operations,
            fault_coverage,
            ..
        } = tally.summary;
        assert_eq!([rounds, failed, faults, operations], [2, 1, 4, 7]);
        assert!(
            fault_coverage
                .iter()
                .map(|row| [row.count, row.rounds, row.failed])
                .eq([[3, 2, 1], [1, 1, 1]])
        );
    }

    #[test]
    fn nothing_grows_without_a_limit() {
        let mut tally = Tally::new(Campaign::default());
        for number in 0..1_200_usize {
            // Spell the number in letters, because warnings that differ in numbers count as one.
            let name: String = number
                .to_string()
                .bytes()
                .map(|digit| char::from(digit - b'0' + b'g'))
                .collect();
            tally.count_round(PlayedRound {
                faults: vec![Circumstances {
                    fault: name.clone(),
                    roles: String::new(),
                    event: String::new(),
                }],
                events: [(name.clone(), 1)].into(),
                operations: 0,
                has_failed: true,
            });
            assert_eq!(tally.count_warning(&name), number < MAX_WARNINGS);
            let cause = FailureCause::Exit(name);
            assert_eq!(
                tally.count_failure(&cause, round(1)),
                (number < MAX_FINDINGS).then_some(number)
            );
            assert_eq!(tally.count_failure(&cause, round(2)), None);
        }

        let Campaign {
            findings,
            unlisted_failures: unlisted,
            fault_coverage,
            events,
            ..
        } = tally.summary;
        assert_eq!(events.len(), MAX_EVENTS);
        assert!(
            findings
                .iter()
                .all(|finding| (finding.round, finding.count) == (1, 2))
        );
        assert_eq!(
            [findings.len(), unlisted, fault_coverage.len()],
            [MAX_FINDINGS, 2 * (1_200 - MAX_FINDINGS), MAX_COVERAGE_ROWS]
        );
    }
}
