//! Tracks the running tests and hooks, in order to draw the progress line and to report
//! long-running ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use peer_base::util::timeouts;
use peer_report::campaign::State;
use peer_report::render::palette::Palette;

use crate::event::{RunEvent, RunningAttempt};

/// The minimum interval between two redraws of the progress line.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct RunProgress {
    pub(super) tests: usize,
    pub(super) done: usize,
    failed: usize,
    entries: Vec<ProgressEntry>,
    /// The test and the progress of each running campaign.
    campaigns: BTreeMap<String, String>,
    drawn_at: Option<Instant>,
}

struct ProgressEntry {
    running: Arc<RunningAttempt>,
    /// How many times this test or hook has been reported as still running.
    times_reported: u32,
}

impl ProgressEntry {
    fn next_report_at(&self) -> Option<Instant> {
        self.running
            .started_at
            .checked_add(timeouts::next_long_test_notice(self.times_reported))
    }
}

impl RunProgress {
    /// Updates the progress from an event.
    pub(super) fn handle_event(&mut self, event: &RunEvent) {
        match event {
            RunEvent::RunStarted { tests, .. } => self.tests = *tests,
            RunEvent::UnitStarted { running, .. } => {
                // A retry replaces the entry of the previous attempt.
                self.remove(&running.name);
                self.entries.push(ProgressEntry {
                    running: Arc::clone(running),
                    times_reported: 0,
                });
            }
            RunEvent::UnitFinished { finished, done } => {
                self.remove(&finished.report.name);
                self.done = *done;
                self.failed += usize::from(finished.report.verdict.fails());
            }
            RunEvent::CampaignUpdated(campaign) => {
                // The entry is that of the first round.
                self.remove(&campaign.test);
                match campaign.state {
                    State::Running => self
                        .campaigns
                        .insert(campaign.test.clone(), campaign.brief()),
                    _ => self.campaigns.remove(&campaign.test),
                };
            }
            RunEvent::HookPassed { name } => self.remove(name),
            _ => {}
        }
    }

    fn remove(&mut self, name: &str) {
        self.entries.retain(|entry| entry.running.name != name);
    }

    /// The time until the next "still running" report or the next redraw is due.
    pub(super) fn time_until_update(&self, bar: &ProgressBar) -> Duration {
        let due = self
            .entries
            .iter()
            .filter_map(ProgressEntry::next_report_at)
            .min();
        let due = due.map_or(Duration::MAX, |at| {
            at.saturating_duration_since(Instant::now())
        });
        if bar.is_hidden() {
            due
        } else {
            due.min(REDRAW_INTERVAL)
        }
    }

    /// Returns the tests and hooks for which a "still running" report is due, each with its running
    /// time, and marks them as reported.
    pub(super) fn take_due(&mut self) -> Vec<(Arc<RunningAttempt>, Duration)> {
        let now = Instant::now();
        let mut due = Vec::new();
        for entry in &mut self.entries {
            let before = entry.times_reported;
            // Several reports may be overdue if this process was paused. Send only the latest of
            // them.
            while entry.next_report_at().is_some_and(|at| at <= now) {
                entry.times_reported += 1;
            }
            if entry.times_reported > before {
                due.push((
                    Arc::clone(&entry.running),
                    timeouts::next_long_test_notice(entry.times_reported - 1),
                ));
            }
        }
        due
    }

    /// Draws the progress line, unless it was drawn a moment ago.
    pub(super) fn draw(&mut self, bar: &ProgressBar) {
        if bar.is_hidden()
            || self
                .drawn_at
                .is_some_and(|drawn| drawn.elapsed() < REDRAW_INTERVAL)
        {
            return;
        }
        self.drawn_at = Some(Instant::now());
        bar.set_message(self.text());
        bar.tick();
    }

    fn text(&self) -> String {
        let mut text = format!("{}/{} done", self.done, self.tests);
        if self.failed > 0 {
            text.push_str(&format!(", {} failed", self.failed));
        }
        for ProgressEntry { running, .. } in &self.entries {
            text.push_str(&format!(
                "  {} ({}s)",
                running.name,
                running.started_at.elapsed().as_secs()
            ));
            text.extend(
                running
                    .scope
                    .progress()
                    .text()
                    .map(|progress| format!(": {progress}")),
            );
        }
        text.extend(
            self.campaigns
                .iter()
                .map(|(test, progress)| format!("  {test}: {progress}")),
        );
        Palette::Plain.sanitize(&text).into_owned()
    }
}
