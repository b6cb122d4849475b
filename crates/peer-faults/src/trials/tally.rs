//! Adds up the rounds of a campaign. Everything that it keeps has a limit, because a campaign may
//! run all night.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peer_report::campaign::{Campaign, CampaignFinding, Meeting};
use peer_report::foreign::log_lines::pattern;

use super::cause::Cause;
use crate::nemesis::Untested;

/// How many causes get a finding, and thus a bundle.
const FINDINGS: usize = 20;
const MEETINGS: usize = 1_000;
const EVENTS: usize = 1_000;
const WARNINGS: usize = 50;

pub(super) struct Tally {
    pub(super) summary: Campaign,
    pub(super) untested: Untested,
    /// The cause of each finding.
    causes: Vec<Cause>,
}

/// What one round has done.
pub(super) struct PlayedRound {
    /// The name, the roles and the event of each fault.
    pub(super) faults: Vec<[String; 3]>,
    /// How often each rare message and each sync has occurred.
    pub(super) events: BTreeMap<String, usize>,
    pub(super) operations: usize,
    pub(super) has_failed: bool,
}

impl Tally {
    pub(super) fn new(summary: Campaign) -> Self {
        Self {
            summary,
            untested: Untested::default(),
            causes: Vec::new(),
        }
    }

    pub(super) fn count(
        &mut self,
        PlayedRound {
            faults,
            events,
            operations,
            has_failed,
        }: PlayedRound,
    ) {
        let summary = &mut self.summary;
        summary.rounds += 1;
        summary.failed += usize::from(has_failed);
        summary.faults += faults.len();
        summary.operations += operations;
        for (event, count) in events {
            if summary.events.len() < EVENTS || summary.events.contains_key(&event) {
                let seen = summary.events.entry(event).or_default();
                (seen.count, seen.rounds) = (seen.count + count, seen.rounds + 1);
            }
        }
        let mut met = BTreeSet::new();
        for [fault, role, event] in faults {
            let meetings = &mut summary.meetings;
            let found = meetings
                .iter()
                .position(|it| (&it.fault, &it.role, &it.event) == (&fault, &role, &event));
            if found.is_none() && meetings.len() < MEETINGS {
                meetings.push(Meeting {
                    fault,
                    role,
                    event,
                    ..Meeting::default()
                });
            } else if found.is_none() {
                continue;
            }
            let index = found.unwrap_or(meetings.len() - 1);
            let is_first = met.insert(index);
            meetings[index].count += 1;
            meetings[index].rounds += usize::from(is_first);
            meetings[index].failed += usize::from(is_first && has_failed);
        }
    }

    /// Adds a failure of `round` to the finding with its cause. Returns the index of that finding
    /// if it is new.
    pub(super) fn find(
        &mut self,
        cause: &Cause,
        round: u32,
        seed: u64,
        after: Duration,
    ) -> Option<usize> {
        if let Some(known) = self.causes.iter().position(|known| known == cause) {
            self.summary.findings[known].count += 1;
            return None;
        }
        if self.causes.len() == FINDINGS {
            self.summary.unlisted += 1;
            return None;
        }
        self.causes.push(cause.clone());
        self.summary.findings.push(CampaignFinding {
            round,
            seed,
            after,
            count: 1,
            ..CampaignFinding::default()
        });
        Some(self.causes.len() - 1)
    }

    /// Counts a warning. Returns whether it is the first that is listed with these words, apart
    /// from numbers and names.
    pub(super) fn warn(&mut self, text: &str) -> bool {
        let (warnings, words) = (&mut self.summary.warnings, pattern(text));
        if let Some((_, count)) = warnings
            .iter_mut()
            .find(|(known, _)| pattern(known) == words)
        {
            *count += 1;
            return false;
        }
        let has_room = warnings.len() < WARNINGS;
        warnings.extend(has_room.then(|| (text.to_owned(), 1)));
        has_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_counts_each_time_but_its_round_once() {
        let (mut tally, kill) = (Tally::new(Campaign::default()), |role: &str| {
            ["kill", role, ""].map(String::from)
        });
        tally.count(PlayedRound {
            faults: vec![kill("leader"), kill(""), kill("leader")],
            events: [].into(),
            operations: 5,
            has_failed: true,
        });
        tally.count(PlayedRound {
            faults: vec![kill("leader")],
            events: [].into(),
            operations: 2,
            has_failed: false,
        });
        let Campaign {
            rounds,
            failed,
            faults,
            operations,
            meetings,
            ..
        } = tally.summary;
        assert_eq!([rounds, failed, faults, operations], [2, 1, 4, 7]);
        assert!(
            meetings
                .iter()
                .map(|it| [it.count, it.rounds, it.failed])
                .eq([[3, 2, 1], [1, 1, 1]])
        );
    }

    #[test]
    fn nothing_grows_without_a_limit() {
        let mut tally = Tally::new(Campaign::default());
        for number in 0..1_200_usize {
            let name: String = number
                .to_string()
                .bytes()
                .map(|digit| char::from(digit - b'0' + b'g'))
                .collect();
            tally.count(PlayedRound {
                faults: vec![[name.clone(), String::new(), String::new()]],
                events: [(name.clone(), 1)].into(),
                operations: 0,
                has_failed: true,
            });
            assert_eq!(tally.warn(&name), number < WARNINGS);
            let cause = Cause::Exit(name);
            assert_eq!(
                tally.find(&cause, 1, 7, Duration::ZERO),
                (number < FINDINGS).then_some(number)
            );
            assert_eq!(tally.find(&cause, 2, 8, Duration::ZERO), None);
        }
        let Campaign {
            findings,
            unlisted,
            meetings,
            events,
            ..
        } = tally.summary;
        assert_eq!(events.len(), EVENTS);
        assert!(
            findings
                .iter()
                .all(|finding| (finding.round, finding.count) == (1, 2))
        );
        assert_eq!(
            [findings.len(), unlisted, meetings.len()],
            [FINDINGS, 2 * (1_200 - FINDINGS), MEETINGS]
        );
    }
}
