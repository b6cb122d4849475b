//! A schedule: which fault hits which nodes, when, and for how long. Its `Display` is the format of its file.

use std::fmt;
use std::time::Duration;

/// The start of the first line of a schedule file. The format version follows it.
pub(super) const MAGIC: &str = "peer schedule";
pub(super) const VERSION: &str = "1";
/// The maximum value of any duration in a schedule.
pub(super) const LONGEST: Duration = Duration::from_secs(7 * 24 * 60 * 60);

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Schedule {
    pub(crate) steps: Vec<Step>,
    /// The fault-free time after the last step.
    pub(crate) rest: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    /// The fault-free time before this step's fault begins.
    pub(super) wait: Duration,
    pub(super) action: Action,
    pub(super) target: Target,
    pub(super) lasting: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action {
    Kill,
    Pause,
    PowerOff,
    DelaySyncs(Duration),
    Isolate,
    Partition,
    Mute,
    Delay(Duration),
    Loss(f64),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Target {
    All,
    /// The ranks of the target nodes, in ascending order.
    Ranks(Vec<usize>),
    Role(String),
}

impl Step {
    /// Describes the configured fault from which this step was generated, without its concrete ranks and timing.
    pub(super) fn fault(&self) -> String {
        match &self.target {
            Target::Ranks(ranks) if ranks.len() == 1 => self.action.to_string(),
            Target::Ranks(ranks) => format!("{} of {} nodes", self.action, ranks.len()),
            target => format!("{} {target}", self.action),
        }
    }
}

/// Whether `name` is a valid role name in a schedule file.
pub(super) fn is_role(name: &str) -> bool {
    name.starts_with(char::is_alphabetic)
        && name.chars().all(|letter| letter.is_alphanumeric() || "-_".contains(letter))
        && !["all", "for"].iter().any(|word| name.eq_ignore_ascii_case(word))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{MAGIC} {VERSION}")?;
        for step in &self.steps {
            writeln!(f, "wait {:?}\n{step}", step.wait)?;
        }
        writeln!(f, "wait {:?}\nend", self.rest)
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} for {:?}", self.action, self.target, self.lasting)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill => f.write_str("kill"),
            Self::Pause => f.write_str("pause"),
            Self::PowerOff => f.write_str("power_off"),
            Self::DelaySyncs(time) => write!(f, "delay_syncs {time:?}"),
            Self::Isolate => f.write_str("isolate"),
            Self::Partition => f.write_str("partition"),
            Self::Mute => f.write_str("mute"),
            Self::Delay(time) => write!(f, "delay {time:?}"),
            Self::Loss(share) => write!(f, "loss {share}"),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Ranks(ranks) => f.write_str(&ranks.iter().map(usize::to_string).collect::<Vec<_>>().join(",")),
            Self::Role(name) => f.write_str(name),
        }
    }
}
