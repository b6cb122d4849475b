//! The summary of a campaign, as data, as a line and as JSON. `docs/src/formats.md` documents the
//! fields.
//!
//! A campaign runs seeded rounds of one test until a time limit. Its failures are grouped by their
//! cause into *findings*. For each finding, the shrinker searches for a smaller schedule of faults
//! that still fails.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::diag::violation_kind::ViolationKind;

use crate::json::object::JsonObject;
use crate::json::result_json;
use crate::phrases::count_with_noun;
use crate::shrunk_schedule::ShrunkSchedule;

/// The format version of a campaign's JSON object.
const FORMAT_VERSION: u32 = 1;

/// The rounds of one test so far.
#[derive(Clone, Debug, Default)]
pub struct Campaign {
    pub test: String,
    /// The seed from which those of the rounds are derived.
    pub seed: u64,
    pub is_guided: bool,
    pub limit: Duration,
    pub took: Duration,
    pub state: CampaignState,
    /// How many rounds have ended.
    pub rounds: usize,
    /// How many rounds have failed.
    pub failed_rounds: usize,
    pub faults: usize,
    pub operations: usize,
    pub findings: Vec<CampaignFinding>,
    /// How many failures have no finding, because there are too many causes.
    pub unlisted_failures: usize,
    pub fault_coverage: Vec<FaultCoverage>,
    /// The rare log messages and the synced files, named as the events of a schedule.
    pub events: BTreeMap<String, Occurrences>,
    /// The first warning of each kind, and how many there were.
    pub warnings: Vec<(String, usize)>,
    /// The path of the summary's page, once it is written.
    pub page: Option<PathBuf>,
}

/// Whether a campaign has ended, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CampaignState {
    #[default]
    Running,
    /// Its time is over.
    Over,
    /// It has ended early, for example after an interrupt.
    Stopped,
}

/// The failures with one first cause.
#[derive(Clone, Debug, Default)]
pub struct CampaignFinding {
    pub headline: String,
    /// Set if the cause is an invalid history.
    pub anomaly: Option<ViolationKind>,
    /// How many rounds have failed with this cause, plus the run of the shrinker that met it first.
    pub count: usize,
    /// This field and those below it describe the first of the failures. For a run of the shrinker,
    /// this is the round from which its schedule comes.
    pub round: u32,
    /// If the failure is that of a run of the shrinker: the index of the finding that it shrank.
    pub while_shrinking: Option<usize>,
    pub seed: u64,
    /// The time since the start of the campaign.
    pub after: Duration,
    /// The page of its bundle.
    pub bundle: Option<PathBuf>,
    /// While `is_shrinking` is set, this is the best result so far.
    pub shrunk: Option<ShrunkSchedule>,
    pub is_shrinking: bool,
}

/// The faults of one kind that hit nodes with the same roles, after the same event. `role` and
/// `event` may be empty.
#[derive(Clone, Debug, Default)]
pub struct FaultCoverage {
    pub fault: String,
    pub role: String,
    pub event: String,
    pub count: usize,
    /// How many rounds had such a fault.
    pub rounds: usize,
    /// How many of those rounds have failed.
    pub failed: usize,
}

/// How often an event has occurred, and in how many rounds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Occurrences {
    pub count: usize,
    pub rounds: usize,
}

/// Formats a time without its fractions of a second: `45s`, `1h 30m`.
pub(crate) fn format_whole_seconds(time: Duration) -> String {
    let seconds = time.as_secs();
    if seconds == 0 {
        return "0s".to_owned();
    }

    let amounts = [
        (seconds / 3600, "h"),
        (seconds / 60 % 60, "m"),
        (seconds % 60, "s"),
    ];
    let parts: Vec<String> = amounts
        .iter()
        .filter(|(amount, _)| *amount > 0)
        .map(|(amount, unit)| format!("{amount}{unit}"))
        .collect();
    parts.join(" ")
}

impl Campaign {
    /// Counts the rounds and the findings: `40 rounds, 1 finding in 3 failed rounds`.
    pub fn format_counts(&self) -> String {
        let rounds = count_with_noun(self.rounds, "round");
        let findings = count_with_noun(self.findings.len(), "finding");
        let mut text = format!("{rounds}, {findings}");

        if self.failed_rounds > 0 {
            let _ = write!(
                text,
                " in {}",
                count_with_noun(self.failed_rounds, "failed round")
            );
        }
        let from_shrinking = self
            .findings
            .iter()
            .filter(|finding| finding.while_shrinking.is_some())
            .count();
        if from_shrinking > 0 {
            let runs = count_with_noun(from_shrinking, "run");
            let _ = write!(text, " and {runs} of the shrinker");
        }
        if self.findings.iter().any(|finding| finding.is_shrinking) {
            text.push_str("; shrinking");
        }
        text
    }

    /// Describes the progress or the end in one line.
    pub fn status_line(&self) -> String {
        let took = format_whole_seconds(self.took);
        let limit = format_whole_seconds(self.limit);
        let counts = self.format_counts();
        let ending = match self.state {
            CampaignState::Running => {
                return format!("the campaign has run for {took} of {limit}: {counts}");
            }
            CampaignState::Over => format!("ended after {took}"),
            CampaignState::Stopped => format!("stopped after {took} of {limit}"),
        };

        let faults = count_with_noun(self.faults, "fault");
        let operations = count_with_noun(self.operations, "operation");
        format!(
            "the campaign {ending}: {counts}; {faults} beside {operations}; PEER_SEED={}",
            self.seed
        )
    }

    /// Counts the faults by their kind, their role and their event, in one line.
    pub fn coverage_line(&self) -> String {
        let kinds: Vec<String> = self
            .count_faults_by(|coverage| &coverage.fault)
            .iter()
            .map(|(kind, count)| format!("{count} × {kind}"))
            .collect();
        let mut text = format!("its faults: {}", kinds.join(", "));

        for (role, count) in self.count_faults_by(|coverage| &coverage.role) {
            let _ = write!(text, "; {count} hit `{role}`");
        }

        let counts_by_event = self.count_faults_by(|coverage| &coverage.event);
        if !counts_by_event.is_empty() {
            let triggered: usize = counts_by_event.values().sum();
            let events = count_with_noun(counts_by_event.len(), "event");
            let _ = write!(text, "; {triggered} came from triggers on {events}");
        }
        text
    }

    /// Returns the number of faults for each key that is not empty.
    fn count_faults_by(&self, key_of: fn(&FaultCoverage) -> &str) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for coverage in &self.fault_coverage {
            let key = key_of(coverage);
            if !key.is_empty() {
                *counts.entry(key).or_default() += coverage.count;
            }
        }
        counts
    }

    pub fn to_json(&self) -> JsonObject<'_> {
        let events = self
            .events
            .iter()
            .map(|(event, Occurrences { count, rounds })| {
                JsonObject::default()
                    .with("event", &**event)
                    .with("count", *count)
                    .with("rounds", *rounds)
            });
        let state = match self.state {
            CampaignState::Running => "running",
            CampaignState::Over => "over",
            CampaignState::Stopped => "stopped",
        };
        let warnings = self.warnings.iter().map(|(text, count)| {
            JsonObject::default()
                .with("text", &**text)
                .with("count", *count)
        });

        JsonObject::event("campaign", state)
            .with("version", FORMAT_VERSION)
            .with("name", &*self.test)
            .with("seed", self.seed)
            .with("guided", self.is_guided)
            .with("limit", self.limit.as_secs_f64())
            .with("exec_time", self.took.as_secs_f64())
            .with("rounds", self.rounds)
            .with("failed", self.failed_rounds)
            .with("faults", self.faults)
            .with("operations", self.operations)
            .with_all(
                "findings",
                self.findings.iter().map(CampaignFinding::to_json),
            )
            .with("unlisted", self.unlisted_failures)
            .with_all(
                "meetings",
                self.fault_coverage.iter().map(FaultCoverage::to_json),
            )
            .with_all("events", events)
            .with_all("warnings", warnings)
    }
}

impl CampaignFinding {
    /// Names the run that has failed first: `round 3` or `a run that shrank round 3`.
    pub fn describe_run(&self) -> String {
        match self.while_shrinking {
            Some(_) => format!("a run that shrank round {}", self.round),
            None => format!("round {}", self.round),
        }
    }

    /// Returns the headline, with the kind of anomaly if there is one.
    pub fn describe_cause(&self) -> String {
        match self.anomaly {
            Some(kind) => format!("{} ({kind})", self.headline),
            None => self.headline.clone(),
        }
    }

    /// Returns the final result of the shrinker.
    pub fn final_shrunk_schedule(&self) -> Option<&ShrunkSchedule> {
        if self.is_shrinking {
            return None;
        }
        self.shrunk.as_ref()
    }

    /// The path of the bundle's directory, relative to that of the summary.
    pub(crate) fn relative_bundle_path(&self) -> Option<String> {
        result_json::relative_bundle_path(self.bundle.as_deref()?)
    }

    fn to_json(&self) -> JsonObject<'_> {
        JsonObject::default()
            .with("cause", &*self.headline)
            .with_some("anomaly", self.anomaly.map(ViolationKind::name))
            .with("count", self.count)
            .with("round", self.round)
            .with_some("while_shrinking", self.while_shrinking)
            .with("seed", self.seed)
            .with("after", self.after.as_secs_f64())
            .with_some("bundle", self.relative_bundle_path())
            .with_some(
                "shrunk",
                self.final_shrunk_schedule().map(shrunk_schedule_json),
            )
    }
}

impl FaultCoverage {
    fn to_json(&self) -> JsonObject<'_> {
        JsonObject::default()
            .with("fault", &*self.fault)
            .with_nonempty("role", &*self.role)
            .with_nonempty("event", &*self.event)
            .with("count", self.count)
            .with("rounds", self.rounds)
            .with("failed", self.failed)
    }
}

fn shrunk_schedule_json(shrunk: &ShrunkSchedule) -> JsonObject<'_> {
    JsonObject::default()
        .with("schedule", &*shrunk.schedule)
        .with("complete", shrunk.is_complete)
        .with("failed", shrunk.failed)
        .with("runs", shrunk.runs)
}
