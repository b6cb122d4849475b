//! The summary of a campaign, as data, as a line and as JSON. `docs/src/formats.md` documents the
//! fields.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::json::object::Object;

/// The rounds of one test so far.
#[derive(Clone, Debug, Default)]
pub struct Campaign {
    pub test: String,
    /// The seed from which those of the rounds are derived.
    pub seed: u64,
    pub is_guided: bool,
    pub limit: Duration,
    pub took: Duration,
    pub state: State,
    /// The rounds that have ended, and those of them that have failed.
    pub rounds: usize,
    pub failed: usize,
    pub faults: usize,
    pub operations: usize,
    pub findings: Vec<CampaignFinding>,
    /// The failures whose cause has no finding, because there are too many.
    pub unlisted: usize,
    pub meetings: Vec<Meeting>,
    /// The rare log messages and the synced files, named as the events of a schedule.
    pub events: BTreeMap<String, Seen>,
    /// The first warning of each kind, and how many there were.
    pub warnings: Vec<(String, usize)>,
    /// The path of the summary's page, once it is written.
    pub page: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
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
    pub count: usize,
    /// This field and those below it describe the first of the failures.
    pub round: u32,
    pub seed: u64,
    /// The time since the start of the campaign.
    pub after: Duration,
    /// The page of its bundle.
    pub bundle: Option<PathBuf>,
    /// While `is_shrinking` is set, this is the best result so far.
    pub shrunk: Option<Shrunk>,
    pub is_shrinking: bool,
}

/// The name of the shrunk schedule in a bundle.
pub const SHRUNK_FILE: &str = "shrunk.txt";
/// The name of the file with the lines for a regression test.
pub const REGRESSION_FILE: &str = "regression.txt";

/// What the shrinker has found.
#[derive(Clone, Debug, Default)]
pub struct Shrunk {
    pub schedule: String,
    pub faults: Vec<String>,
    /// How often the schedule plays its faults at least.
    pub passes: u32,
    /// Whether the search tried all candidates before its time ran out.
    pub is_complete: bool,
    /// The schedule has failed in `failed` of `runs`. `is_measured` is false if the time ran out
    /// during these runs.
    pub failed: usize,
    pub runs: usize,
    pub is_measured: bool,
}

impl Shrunk {
    pub fn summary(&self) -> String {
        let Self {
            ref faults,
            passes,
            is_complete,
            failed,
            runs,
            is_measured,
            ..
        } = *self;
        let how = if is_complete {
            "shrunk to"
        } else {
            "shrinking stopped early with"
        };
        let rate = if runs == 0 {
            String::new()
        } else {
            format!(", which failed {failed} of {}", counted(runs, "run"))
        };
        let rest = if runs == 0 || is_measured {
            ""
        } else {
            " before the time ran out"
        };
        let passes = if passes > 1 {
            format!(", played {passes} times")
        } else {
            String::new()
        };
        format!(
            "{how} {}{passes}{rate}{rest}",
            counted(faults.len(), "fault")
        )
    }

    /// Says how often the schedule has failed.
    pub fn rate(&self) -> String {
        match self.runs {
            0 => "this schedule was not measured".to_owned(),
            runs => format!(
                "this schedule failed in {} of {}",
                self.failed,
                counted(runs, "run")
            ),
        }
    }

    /// Returns the name and the text of each file for the bundle.
    pub fn files(&self) -> [(&'static str, String); 2] {
        let mut fence = "#".to_owned();
        while self.schedule.contains(&format!("\"{fence}")) {
            fence.push('#');
        }
        let lines: String = self
            .schedule
            .lines()
            .flat_map(|line| ["    ", line, "\n"])
            .collect();
        let advice = "For a regression test, copy the test, and paste this call before the \
                      `.run(..)` of its nemesis.";
        let call = format!(
            "// {advice}\n// With the bug, {}.\n.schedule(r{fence}\"\n{lines}\"{fence})\n",
            self.rate()
        );
        [
            (SHRUNK_FILE, self.schedule.clone()),
            (REGRESSION_FILE, call),
        ]
    }

    fn json(&self) -> Object<'_> {
        Object::default()
            .with("schedule", &*self.schedule)
            .with("complete", self.is_complete)
            .with("failed", self.failed)
            .with("runs", self.runs)
    }
}

/// The faults of one kind that hit nodes with the same roles, after the same event. `role` and
/// `event` may be empty.
#[derive(Clone, Debug, Default)]
pub struct Meeting {
    pub fault: String,
    pub role: String,
    pub event: String,
    pub count: usize,
    /// The rounds that had such a fault, and those of them that have failed.
    pub rounds: usize,
    pub failed: usize,
}

/// How often an event has occurred, and in how many rounds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Seen {
    pub count: usize,
    pub rounds: usize,
}

/// Writes a number with its noun: `1 fault`, `2 faults`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Writes a time in whole seconds: `45s`, `1h 30m`.
pub(crate) fn clock(time: Duration) -> String {
    let seconds = time.as_secs();
    let parts = [
        (seconds / 3600, "h"),
        (seconds / 60 % 60, "m"),
        (seconds % 60, "s"),
    ];
    let parts: Vec<_> = parts
        .iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, unit)| format!("{number}{unit}"))
        .collect();
    if parts.is_empty() {
        "0s".to_owned()
    } else {
        parts.join(" ")
    }
}

impl Campaign {
    /// Counts the rounds and the findings.
    pub fn brief(&self) -> String {
        let failed = if self.failed > 0 {
            format!(" in {}", counted(self.failed, "failed round"))
        } else {
            String::new()
        };
        let shrinking = if self.findings.iter().any(|it| it.is_shrinking) {
            "; shrinking"
        } else {
            ""
        };
        format!(
            "{}, {}{failed}{shrinking}",
            counted(self.rounds, "round"),
            counted(self.findings.len(), "finding")
        )
    }

    /// Describes the progress or the end in one line.
    pub fn line(&self) -> String {
        let (took, limit, brief) = (clock(self.took), clock(self.limit), self.brief());
        let time = match self.state {
            State::Running => {
                return format!("the campaign has run for {took} of {limit}: {brief}");
            }
            State::Over => format!("ended after {took}"),
            State::Stopped => format!("stopped after {took} of {limit}"),
        };
        let (faults, operations) = (
            counted(self.faults, "fault"),
            counted(self.operations, "operation"),
        );
        format!(
            "the campaign {time}: {brief}; {faults} beside {operations}; PEER_SEED={}",
            self.seed
        )
    }

    /// Counts the faults by their kind, their role and their event, in one line.
    pub fn coverage(&self) -> String {
        let by = |name: fn(&Meeting) -> &str| {
            let mut counts = BTreeMap::<&str, usize>::new();
            self.meetings
                .iter()
                .for_each(|meeting| *counts.entry(name(meeting)).or_default() += meeting.count);
            counts.into_iter().filter(|(name, _)| !name.is_empty())
        };
        let kinds =
            Vec::from_iter(by(|it| &it.fault).map(|(fault, count)| format!("{count} × {fault}")));
        let roles: String = by(|it| &it.role)
            .map(|(role, count)| format!("; {count} hit `{role}`"))
            .collect();
        let (events, triggered) = (
            by(|it| &it.event).count(),
            by(|it| &it.event).map(|it| it.1).sum::<usize>(),
        );
        let events = (events > 0).then(|| {
            format!(
                "; {triggered} came from triggers on {}",
                counted(events, "event")
            )
        });
        format!(
            "its faults: {}{roles}{}",
            kinds.join(", "),
            events.unwrap_or_default()
        )
    }

    pub fn json(&self) -> Object<'_> {
        let events = self.events.iter().map(|(event, Seen { count, rounds })| {
            Object::default()
                .with("event", &**event)
                .with("count", *count)
                .with("rounds", *rounds)
        });
        let state = match self.state {
            State::Running => "running",
            State::Over => "over",
            State::Stopped => "stopped",
        };
        let warnings = self.warnings.iter().map(|(text, count)| {
            Object::default()
                .with("text", &**text)
                .with("count", *count)
        });
        Object::event("campaign", state)
            .with("version", 1_u32)
            .with("name", &*self.test)
            .with("seed", self.seed)
            .with("guided", self.is_guided)
            .with("limit", self.limit.as_secs_f64())
            .with("exec_time", self.took.as_secs_f64())
            .with("rounds", self.rounds)
            .with("failed", self.failed)
            .with("faults", self.faults)
            .with("operations", self.operations)
            .with_all("findings", self.findings.iter().map(CampaignFinding::json))
            .with("unlisted", self.unlisted)
            .with_all("meetings", self.meetings.iter().map(Meeting::json))
            .with_all("events", events)
            .with_all("warnings", warnings)
    }
}

impl CampaignFinding {
    /// Returns the final result of the shrinker.
    pub fn settled(&self) -> Option<&Shrunk> {
        self.shrunk.as_ref().filter(|_| !self.is_shrinking)
    }

    /// The path of the bundle's directory, relative to that of the summary. It stays valid in a CI
    /// artifact.
    pub(crate) fn directory(&self) -> Option<String> {
        let name = self
            .bundle
            .as_deref()
            .and_then(Path::parent)
            .and_then(Path::file_name)?;
        Some(format!("../{}", name.to_string_lossy()))
    }

    fn json(&self) -> Object<'_> {
        Object::default()
            .with("cause", &*self.headline)
            .with("count", self.count)
            .with("round", self.round)
            .with("seed", self.seed)
            .with("after", self.after.as_secs_f64())
            .with_some("bundle", self.directory())
            .with_some("shrunk", self.settled().map(Shrunk::json))
    }
}

impl Meeting {
    fn json(&self) -> Object<'_> {
        Object::default()
            .with("fault", &*self.fault)
            .with_some("role", Some(&*self.role).filter(|role| !role.is_empty()))
            .with_some(
                "event",
                Some(&*self.event).filter(|event| !event.is_empty()),
            )
            .with("count", self.count)
            .with("rounds", self.rounds)
            .with("failed", self.failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_of_a_trigger_ends_the_string_of_the_regression_test() {
        let [_, (_, call)] = Shrunk {
            schedule: "when \"#1\"\n".into(),
            ..Shrunk::default()
        }
        .files();
        assert!(
            call.ends_with(".schedule(r##\"\n    when \"#1\"\n\"##)\n"),
            "{call}"
        );
    }
}
