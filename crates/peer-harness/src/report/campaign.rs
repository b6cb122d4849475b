//! Prints the progress of campaigns, and keeps their files up to date. The files are replaced after each round, so even a
//! killed campaign leaves its summary.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use peer_report::campaign::{Campaign, State};
use peer_report::report::{OF_CAMPAIGN, Report};

#[cfg(feature = "harness")]
use crate::bundle;
use crate::event::Note;

/// The least time between two progress lines. A long campaign prints about [`LINES`] of them.
const INTERVAL: Duration = Duration::from_secs(10);
const LINES: u32 = 100;

/// The running campaigns, by the names of their tests.
#[derive(Default)]
pub(super) struct Campaigns(HashMap<String, Shown>);

#[derive(Default)]
struct Shown {
    /// The page of each finding's bundle.
    bundles: Vec<Option<PathBuf>>,
    /// The time of the campaign at its last progress line.
    printed: Duration,
    /// The directory of the summary, or why it cannot be written.
    #[cfg(feature = "harness")]
    directory: Option<Result<PathBuf, String>>,
}

impl Campaigns {
    /// Notes the bundle of a result, if that is a finding.
    pub(super) fn finished(&mut self, report: &Report) {
        if report.rounds == OF_CAMPAIGN {
            let page = report.attempts.last().and_then(|last| last.bundle.page.clone());
            self.0.entry(report.name.clone()).or_default().bundles.push(page);
        }
    }

    /// Adds the paths of its files to the summary, and writes them. Returns a line if one is due.
    pub(super) fn update(&mut self, campaign: &mut Campaign) -> Option<Note> {
        let shown = self.0.entry(campaign.test.clone()).or_default();
        campaign.findings.iter_mut().zip(&shown.bundles).for_each(|(finding, page)| finding.bundle = page.clone());
        let page = shown.write(campaign).map(|page| format!("; {page}")).unwrap_or_default();
        if campaign.state != State::Running {
            self.0.remove(&campaign.test);
            return Some(Note::Campaign(campaign.line() + &page));
        }
        let is_due = campaign.took >= shown.printed + INTERVAL.max(campaign.limit / LINES);
        is_due.then(|| (shown.printed = campaign.took, Note::Campaign(campaign.line())).1)
    }
}

impl Shown {
    /// Returns where the summary is, or why it could not be written.
    #[cfg(feature = "harness")]
    fn write(&mut self, campaign: &mut Campaign) -> Option<String> {
        if !bundle::is_wanted() {
            return None;
        }
        let directory = self.directory.get_or_insert_with(|| bundle::campaign::directory(&campaign.test)).clone();
        let written = directory.and_then(|directory| bundle::campaign::write(campaign, &directory));
        campaign.page = written.clone().ok();
        Some(written.map_or_else(|why| why, |page| format!("its summary: {}", page.display())))
    }

    #[cfg(not(feature = "harness"))]
    fn write(&mut self, _: &mut Campaign) -> Option<String> {
        None
    }
}
