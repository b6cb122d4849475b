//! Prints the progress of campaigns, and keeps their files up to date. The files are replaced after
//! each round, so even a killed campaign leaves its summary.
//!
//! A finding gets its bundle at once. Its report waits here until the schedule is shrunk, so that
//! it can name a command that was measured.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use peer_report::campaign::{Campaign, CampaignFinding, Shrunk, State};
use peer_report::report::{OF_CAMPAIGN, Report};

#[cfg(feature = "harness")]
use crate::bundle;
use crate::event::RunNote;
use crate::outcome::FinishedUnit;

/// The least time between two progress lines. A long campaign prints about [`PROGRESS_LINES_PER_CAMPAIGN`] of them.
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const PROGRESS_LINES_PER_CAMPAIGN: u32 = 100;

#[derive(Default)]
pub(super) struct CampaignReporter {
    /// By the names of their tests.
    by_test: HashMap<String, TrackedCampaign>,
    is_stopped: bool,
}

#[derive(Default)]
struct TrackedCampaign {
    /// The latest summary, and when it came.
    last: Campaign,
    updated_at: Option<Instant>,
    /// For each finding, the page of its bundle, and its result until that is printed.
    findings: Vec<(Option<PathBuf>, Option<Box<FinishedUnit>>)>,
    /// The time of the campaign at its last progress line.
    last_progress_at: Duration,
    /// The directory of the summary, or why it cannot be written.
    #[cfg(feature = "harness")]
    directory: Option<Result<PathBuf, bundle::BundleWriteError>>,
}

impl CampaignReporter {
    /// Adds the page of its test's campaign to a result.
    pub(super) fn add_campaign_page(&self, report: &mut Report) {
        if let Some((shown, last)) = self
            .by_test
            .get(&report.name)
            .zip(report.attempts.last_mut())
        {
            last.bundle.campaign = shown.last.page.clone();
        }
    }

    /// Keeps the result of a finding until [`release_findings`](Self::release). Returns any other result.
    pub(super) fn hold_if_finding(
        &mut self,
        finished: Box<FinishedUnit>,
    ) -> Option<Box<FinishedUnit>> {
        if finished.report.rounds != OF_CAMPAIGN {
            return Some(finished);
        }
        let page = finished
            .report
            .attempts
            .last()
            .and_then(|last| last.bundle.page.clone());
        self.by_test
            .entry(finished.report.name.clone())
            .or_default()
            .findings
            .push((page, Some(finished)));
        None
    }

    /// Returns the results of the findings that are no longer being shrunk.
    pub(super) fn release_findings(&mut self) -> Vec<FinishedUnit> {
        let mut results = Vec::new();
        for TrackedCampaign { last, findings, .. } in self.by_test.values_mut() {
            let is_due = |index: usize| {
                self.is_stopped || last.findings.get(index).is_some_and(|it| !it.is_shrinking)
            };
            results.extend(
                (0..)
                    .zip(findings)
                    .filter_map(|(index, it)| Some(*it.1.take_if(|_| is_due(index))?)),
            );
        }
        results
    }

    /// Adds the paths of its files to the summary, and writes them. Returns the lines that are due.
    pub(super) fn update(&mut self, campaign: &mut Campaign) -> Vec<RunNote> {
        if self.is_stopped {
            campaign.state = State::Stopped;
            campaign
                .findings
                .iter_mut()
                .for_each(|finding| finding.is_shrinking = false);
        }
        self.by_test
            .entry(campaign.test.clone())
            .or_default()
            .update(campaign)
            .into_iter()
            .map(RunNote::Campaign)
            .collect()
    }

    /// Ends the running campaigns as they are, because the process may end before their rounds do.
    /// Returns their last lines, each with the name of its test.
    pub(super) fn stop(&mut self) -> Vec<(String, RunNote)> {
        self.is_stopped = true;
        let running = self
            .by_test
            .values()
            .filter(|shown| shown.last.state == State::Running);
        let now = |it: &TrackedCampaign| {
            Some(Campaign {
                took: it.last.took + it.updated_at?.elapsed(),
                ..it.last.clone()
            })
        };
        let mut notes = Vec::new();
        for mut campaign in Vec::from_iter(running.filter_map(now)) {
            notes.extend(
                self.update(&mut campaign)
                    .into_iter()
                    .map(|note| (campaign.test.clone(), note)),
            );
        }
        notes
    }
}

/// Names the cause of a finding, and its bundle.
fn describe_finding(
    CampaignFinding {
        headline, bundle, ..
    }: &CampaignFinding,
) -> String {
    bundle.iter().fold(headline.clone(), |text, page| {
        format!("{text}; its bundle: {}", page.display())
    })
}

/// Adds the shrunk schedule to a result and its bundle. Returns the command that reruns it, or else
/// a problem.
fn add_shrunk_schedule(result: &mut FinishedUnit, shrunk: &Shrunk) -> Option<String> {
    result.report.attempts.last_mut()?.add_shrunk(shrunk);
    #[cfg(feature = "harness")]
    if let Err(problem) = super::bundle::rewrite_after_shrinking(result) {
        return Some(problem.to_string());
    }
    result.report.attempts.last()?.bundle.rerun_note.as_ref()?;
    Some(format!("rerun: {}", result.report.rerun.as_ref()?))
}

impl TrackedCampaign {
    fn update(&mut self, campaign: &mut Campaign) -> Vec<String> {
        let mut lines = self.update_findings(&mut campaign.findings);
        let page = self
            .write(campaign)
            .map(|page| format!("; {page}"))
            .unwrap_or_default();
        match campaign.state {
            _ if self.last.state != State::Running => {}
            State::Running
                if campaign.took
                    < self.last_progress_at
                        + MIN_PROGRESS_INTERVAL
                            .max(campaign.limit / PROGRESS_LINES_PER_CAMPAIGN) => {}
            State::Running => {
                self.last_progress_at = campaign.took;
                lines.push(campaign.line());
            }
            state => {
                lines.push(campaign.line() + &page);
                lines.extend((campaign.faults > 0).then(|| campaign.coverage()));
                let findings = campaign.findings.iter().filter(|_| state == State::Stopped);
                lines.extend(findings.map(|it| {
                    format!(
                        "the finding of round {}: {}",
                        it.round,
                        describe_finding(it)
                    )
                }));
            }
        }
        (self.last, self.updated_at) = (campaign.clone(), Some(Instant::now()));
        lines
    }

    /// Returns the lines about the findings that are new, or have just been shrunk.
    fn update_findings(&mut self, findings: &mut [CampaignFinding]) -> Vec<String> {
        let mut lines = Vec::new();
        for (index, (finding, (page, result))) in
            findings.iter_mut().zip(&mut self.findings).enumerate()
        {
            let (before, round) = (self.last.findings.get(index), finding.round);
            finding.bundle = page.clone();
            if before.is_none() {
                lines.push(format!(
                    "round {round} of the campaign has a new finding: {}",
                    describe_finding(finding)
                ));
            }
            if let Some(before) = before.filter(|before| !before.is_shrinking) {
                // After an interrupt, the bundle already has the best schedule of that moment.
                finding.shrunk = before.shrunk.clone();
            } else if let Some(shrunk) = finding.settled() {
                lines.push(format!(
                    "the finding of round {round}: {}",
                    shrunk.summary()
                ));
                lines.extend(
                    result
                        .as_mut()
                        .and_then(|result| add_shrunk_schedule(result, shrunk)),
                );
            }
        }
        lines
    }

    /// Returns where the summary is, or why it could not be written.
    #[cfg(feature = "harness")]
    fn write(&mut self, campaign: &mut Campaign) -> Option<String> {
        if !bundle::is_enabled() {
            return None;
        }
        let written = match self
            .directory
            .get_or_insert_with(|| bundle::campaign::create_directory(&campaign.test))
        {
            Ok(directory) => bundle::campaign::write_summary(campaign, directory)
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        campaign.page = written.clone().ok();
        Some(written.map_or_else(|why| why, |page| format!("its summary: {}", page.display())))
    }

    #[cfg(not(feature = "harness"))]
    fn write(&mut self, _: &mut Campaign) -> Option<String> {
        None
    }
}
