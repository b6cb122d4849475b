//! A schedule: which fault hits which nodes, when, and for how long. Its `Display` is the format of its file.

use std::fmt;
use std::time::Duration;

/// The start of the first line of a schedule file. The format version follows it.
pub(super) const MAGIC: &str = "peer schedule";
/// The versions of the format. Version 2 adds `torn_power_off`. A schedule is written in the first version that can
/// express it.
pub(super) const VERSIONS: [&str; 2] = ["1", "2"];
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
    /// Each node tears its writes with this seed plus its rank.
    TornPowerOff(u64),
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
        let action = self.action.configured();
        match &self.target {
            Target::Ranks(ranks) if ranks.len() == 1 => action,
            Target::Ranks(ranks) => format!("{action} of {} nodes", ranks.len()),
            target => format!("{action} {target}"),
        }
    }
}

impl Action {
    /// Describes the action without the seed that a schedule has drawn for it.
    pub(super) fn configured(self) -> String {
        if matches!(self, Self::TornPowerOff(_)) { "torn_power_off".to_owned() } else { self.to_string() }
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
        let is_torn = self.steps.iter().any(|step| matches!(step.action, Action::TornPowerOff(_)));
        writeln!(f, "{MAGIC} {}", VERSIONS[usize::from(is_torn)])?;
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
            Self::TornPowerOff(seed) => write!(f, "torn_power_off {seed}"),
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
