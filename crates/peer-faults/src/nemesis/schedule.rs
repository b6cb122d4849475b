//! A schedule: which fault hits which nodes, when, and for how long. Its `Display` is the format of its file.
//!
//! A schedule specifies the gaps between faults, not wall-clock times, because the duration of restarts and elections
//! varies. So a slow machine injects the same faults, into a cluster that has recovered.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use peer_report::campaign::counted;
use peer_report::facts::clock_fault::ClockFault;

use super::words::quoted;

/// The start of the first line of a schedule file. The format version follows it.
pub(super) const MAGIC: &str = "peer schedule";
/// The versions of the format. Version 2 adds `torn_power_off`. Version 3 adds `start`, `ring`, `flip_bit`,
/// `truncate` and `custom`. Version 4 adds `slow`, `when` and `where`. Version 5 adds the faults of clocks. A schedule
/// is written in the first version that can express it.
pub(super) const VERSIONS: [&str; 5] = ["1", "2", "3", "4", "5"];
/// The maximum value of a duration in a schedule, except for the jump of a clock.
pub(super) const LONGEST: Duration = Duration::from_secs(7 * 24 * 60 * 60);

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Schedule {
    /// The faults, in the order in which they begin.
    pub(crate) steps: Vec<Step>,
    /// The fault-free time after all faults have ended.
    pub(crate) rest: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    /// When the fault begins. This time counts only gaps and faults: it stands still while the nemesis waits for a
    /// restart, a role or the clients. A fault with a trigger is armed at this time, and takes none of it.
    pub(super) at: Duration,
    pub(super) action: Action,
    pub(super) target: Target,
    pub(super) lasting: Duration,
    pub(super) trigger: Option<Trigger>,
    /// The ranks of the target assume these holders. If another node has the role, the two nodes change places.
    pub(super) holders: Vec<Holder>,
}

/// Makes a fault begin `delay` after an event on any node.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Trigger {
    pub(super) event: Event,
    pub(super) delay: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Event {
    /// A node has printed a line that contains this text.
    Line(String),
    /// A node has synced a file that matches this pattern.
    Sync(String),
}

/// The node that has a role.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Holder {
    pub(super) role: String,
    pub(super) rank: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Kill,
    Pause,
    /// The node runs for only this share of the time.
    Slow(f64),
    PowerOff,
    /// Each node tears its writes with this seed plus its rank.
    TornPowerOff(u64),
    DelaySyncs(Duration),
    Clock(ClockFault),
    Isolate,
    Partition,
    Mute,
    Delay(Duration),
    Loss(f64),
    /// The target lists the nodes in the order of the ring.
    Ring,
    /// Each node chooses its file, and the place in it, with `seed` plus its rank.
    Damage {
        harm: Harm,
        seed: u64,
        pattern: String,
    },
    /// The fault that the test has defined under this name.
    Custom(String),
}

/// What happens to a damaged file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Harm {
    FlipBit,
    Truncate,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Target {
    All,
    /// The ranks of the target nodes, in ascending order except for a ring.
    Ranks(Vec<usize>),
    Role(String),
    /// The node on which the event of the trigger occurred.
    Source,
}

impl Schedule {
    /// Returns when the last fault ends.
    pub(super) fn end(&self) -> Duration {
        self.steps.iter().map(Step::end).max().unwrap_or_default()
    }

    pub(super) fn has_overlaps(&self) -> bool {
        self.has_triggers() || self.steps.windows(2).any(|pair| pair[1].at < pair[0].end())
    }

    /// Whether the events of the nodes or their roles decide what a fault hits.
    pub(crate) fn is_adaptive(&self) -> bool {
        self.steps.iter().any(|step| step.trigger.is_some() || !step.holders.is_empty())
    }

    /// Counts the faults, and names them if they are few.
    pub(crate) fn brief(&self) -> String {
        let count = counted(self.steps.len(), "fault");
        if (1..=2).contains(&self.steps.len()) { format!("{count} ({})", listed(&self.steps)) } else { count }
    }

    /// Describes the configured faults that wait for an event.
    pub(crate) fn triggers(&self) -> BTreeSet<String> {
        self.steps.iter().filter(|step| step.trigger.is_some()).map(Step::fault).collect()
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.steps.iter().any(|step| step.trigger.is_some())
    }
}

/// Lists faults for a message: `` `a`, `b` and `c` ``. A long list keeps only its last entries.
pub(super) fn listed(faults: impl IntoIterator<Item: fmt::Display>) -> String {
    const SHOWN: usize = 6;
    let mut faults: Vec<String> = faults.into_iter().map(|fault| format!("`{fault}`")).collect();
    if faults.len() > SHOWN {
        let others = faults.len() + 1 - SHOWN;
        faults.splice(..others, [format!("{others} other faults")]);
    }
    let last = faults.pop().unwrap_or_default();
    if faults.is_empty() { last } else { format!("{} and {last}", faults.join(", ")) }
}

impl Step {
    pub(super) fn end(&self) -> Duration {
        if self.trigger.is_some() { self.at } else { self.at + self.lasting }
    }

    pub(super) fn event(&self) -> Option<&Event> {
        self.trigger.as_ref().map(|trigger| &trigger.event)
    }

    /// Returns the first version of the format that has this step.
    fn version(&self) -> usize {
        match self.action {
            Action::Clock(_) => 5,
            _ if self.trigger.is_some() || !self.holders.is_empty() => 4,
            Action::Slow(_) => 4,
            Action::Ring | Action::Damage { .. } | Action::Custom(_) => 3,
            Action::TornPowerOff(_) => 2,
            _ => 1,
        }
    }

    /// Describes the configured fault from which this step was generated, without its concrete ranks and timing.
    pub(super) fn fault(&self) -> String {
        let action = self.action.configured();
        let fault = match (&self.target, &self.holders[..]) {
            (Target::Ranks(ranks), [Holder { role, rank }]) if *ranks == [*rank] => format!("{action} {role}"),
            (Target::Ranks(ranks), _) if ranks.len() == 1 || self.action == Action::Ring => action,
            (Target::Ranks(ranks), _) => format!("{action} of {} nodes", ranks.len()),
            (Target::Source, _) => action,
            (target, _) => format!("{action} {target}"),
        };
        self.event().map(|event| format!("{fault} when {event}")).unwrap_or(fault)
    }
}

impl Action {
    /// Describes the action without the seed that a schedule has drawn for it.
    pub(super) fn configured(&self) -> String {
        match self {
            Self::TornPowerOff(_) => "torn_power_off".to_owned(),
            Self::Damage { harm, pattern, .. } => format!("{harm} {}", quoted(pattern)),
            _ => self.to_string(),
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
        let versions = self.steps.iter().map(Step::version);
        writeln!(f, "{MAGIC} {}", versions.chain([if self.has_overlaps() { 3 } else { 1 }]).max().unwrap_or(1))?;
        let mut now = Duration::ZERO;
        for (index, step) in self.steps.iter().enumerate() {
            let goes_on = self.steps.get(index + 1).is_some_and(|next| next.at < step.end());
            writeln!(f, "wait {:?}\n{}{step}", step.at - now, if goes_on { "start " } else { "" })?;
            now = if goes_on { step.at } else { step.end() };
        }
        writeln!(f, "wait {:?}\nend", self.end() + self.rest - now)
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} for {:?}", self.action, self.target, self.lasting)?;
        if let Some(Trigger { event, delay }) = &self.trigger {
            write!(f, " when {event} after {delay:?}")?;
        }
        for (index, Holder { role, rank }) in self.holders.iter().enumerate() {
            write!(f, " {} {role} is {rank}", if index == 0 { "where" } else { "and" })?;
        }
        Ok(())
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(text) => f.write_str(&quoted(text)),
            Self::Sync(pattern) => write!(f, "synced {}", quoted(pattern)),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill => f.write_str("kill"),
            Self::Pause => f.write_str("pause"),
            Self::Slow(share) => write!(f, "slow {share}"),
            Self::PowerOff => f.write_str("power_off"),
            Self::TornPowerOff(seed) => write!(f, "torn_power_off {seed}"),
            Self::DelaySyncs(time) => write!(f, "delay_syncs {time:?}"),
            Self::Clock(fault) => fault.fmt(f),
            Self::Isolate => f.write_str("isolate"),
            Self::Partition => f.write_str("partition"),
            Self::Mute => f.write_str("mute"),
            Self::Delay(time) => write!(f, "delay {time:?}"),
            Self::Loss(share) => write!(f, "loss {share}"),
            Self::Ring => f.write_str("ring"),
            Self::Damage { harm, seed, pattern } => write!(f, "{harm} {seed} {}", quoted(pattern)),
            Self::Custom(name) if is_role(name) => write!(f, "custom {name}"),
            Self::Custom(name) => write!(f, "custom {}", quoted(name)),
        }
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FlipBit => "flip_bit",
            Self::Truncate => "truncate",
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Ranks(ranks) => f.write_str(&ranks.iter().map(usize::to_string).collect::<Vec<_>>().join(",")),
            Self::Role(name) => f.write_str(name),
            Self::Source => f.write_str("it"),
        }
    }
}
