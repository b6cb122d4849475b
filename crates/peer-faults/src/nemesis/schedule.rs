//! A schedule: which fault hits which nodes, when, and for how long. Its `Display` is the format of
//! its file.
//!
//! A schedule specifies the gaps between faults, not wall-clock times, because the duration of
//! restarts and elections varies. So a slow machine injects the same faults, into a cluster that
//! has recovered.

use std::fmt;
use std::time::Duration;

use peer_disk::Moment;
use peer_report::campaign::counted;
use peer_report::facts::clock_fault::ClockFault;

use super::words::quoted;
use crate::history::Manner;

/// The start of the first line of a schedule file. The format version follows it.
pub(super) const MAGIC: &str = "peer schedule";
/// The versions of the format. Version 2 adds `torn_power_off`. Version 3 adds `start`, `ring`,
/// `flip_bit`, `truncate` and `custom`. Version 4 adds `slow`, `when` and `where`. Version 5 adds
/// the faults of clocks. Version 6 adds `repeat`, `client_patience`, `client_pace`, `skip_clock`,
/// `same node` and `when syncing`. A schedule is written in the first version that can express it.
pub(super) const VERSIONS: [&str; 6] = ["1", "2", "3", "4", "5", "6"];
/// The maximum value of a duration in a schedule, except for the jump of a clock.
pub(super) const LONGEST: Duration = Duration::from_secs(7 * 24 * 60 * 60);

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Schedule {
    /// The faults, in the order in which they begin.
    pub(crate) steps: Vec<Step>,
    /// The fault-free time after all faults have ended.
    pub(crate) rest: Duration,
    /// The least number of *passes* through the steps. If it is set, further passes follow while a
    /// fault has had no effect.
    pub(super) repeat: Option<u32>,
    pub(super) clients: Manner,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    /// When the fault begins. This time counts only gaps and faults: it stands still while the
    /// nemesis waits for a restart, a role or the clients. A fault with a trigger is armed at this
    /// time, and takes none of it.
    pub(super) at: Duration,
    pub(super) action: Action,
    pub(super) target: Target,
    pub(super) lasting: Duration,
    pub(super) trigger: Option<Trigger>,
    /// The ranks of the target assume these holders. If another node has the role, the two nodes
    /// change places.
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
    /// A node syncs a file that matches this pattern.
    Sync(Moment, String),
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
    /// The nodes that the last step without a trigger has hit.
    Same,
}

impl Schedule {
    /// Returns when the last fault ends.
    pub(super) fn end(&self) -> Duration {
        self.steps.iter().map(Step::end).max().unwrap_or_default()
    }

    /// Returns the rest for a schedule with only these steps. The last of them may be a trigger
    /// whose event comes only just before the next step is due.
    pub(super) fn rest_after(&self, indices: impl Iterator<Item = usize> + Clone) -> Duration {
        let end = indices
            .clone()
            .map(|index| self.steps[index].end())
            .max()
            .unwrap_or_default();
        let next = self.steps[indices.max().map_or(0, |last| last + 1)..]
            .iter()
            .find(|next| next.at > end);
        next.map_or(self.rest, |next| self.rest.max(next.at - end))
    }

    pub(super) fn has_overlaps(&self) -> bool {
        self.has_triggers() || self.steps.windows(2).any(|pair| pair[1].at < pair[0].end())
    }

    /// Whether the events of the nodes or their roles decide what a fault hits.
    pub(crate) fn is_adaptive(&self) -> bool {
        self.steps
            .iter()
            .any(|step| step.trigger.is_some() || !step.holders.is_empty())
    }

    /// Counts the faults, and names them if they are few.
    pub(crate) fn brief(&self) -> String {
        let count = counted(self.steps.len(), "fault");
        let names = (1..=2)
            .contains(&self.steps.len())
            .then(|| format!(" ({})", listed(&self.steps)));
        let passes = self
            .repeat
            .filter(|passes| *passes > 1)
            .map(|passes| format!(" {passes} times"));
        [count].into_iter().chain(names).chain(passes).collect()
    }

    /// Sets the least number of passes. One pass needs a setting only if a fault may miss its
    /// effect by chance. Damage to files is never repeated, because it adds up.
    pub(super) fn repeated(self, passes: u32) -> Self {
        let may_miss = |Step {
                            action,
                            trigger,
                            target,
                            ..
                        }: &Step| {
            // The wait for a role may outlast the fault that it is to overlap.
            matches!(target, Target::Role(_)) && self.has_overlaps()
                || trigger.is_some()
                || action.is_of_network()
                || matches!(action, Action::TornPowerOff(_) | Action::DelaySyncs(_))
        };
        let damages = self
            .steps
            .iter()
            .any(|step| matches!(step.action, Action::Damage { .. }));
        let is_needed = self.steps.iter().any(|step| passes > 1 || may_miss(step));
        Self {
            repeat: if damages {
                self.repeat
            } else {
                is_needed.then_some(passes)
            },
            ..self
        }
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.steps.iter().any(|step| step.trigger.is_some())
    }
}

/// Returns the step whose target a further step means by `same node`.
pub(super) fn last_aimed(steps: &[Step]) -> Option<&Step> {
    steps
        .iter()
        .rfind(|step| step.trigger.is_none() && step.target != Target::Same)
}

/// Lists faults for a message: `` `a`, `b` and `c` ``. A long list keeps only its last entries.
pub(super) fn listed(faults: impl IntoIterator<Item: fmt::Display>) -> String {
    const SHOWN: usize = 6;
    let mut faults: Vec<String> = faults
        .into_iter()
        .map(|fault| format!("`{fault}`"))
        .collect();
    if faults.len() > SHOWN {
        let others = faults.len() + 1 - SHOWN;
        faults.splice(..others, [format!("{others} other faults")]);
    }
    let last = faults.pop().unwrap_or_default();
    if faults.is_empty() {
        last
    } else {
        format!("{} and {last}", faults.join(", "))
    }
}

impl Step {
    pub(super) fn end(&self) -> Duration {
        if self.trigger.is_some() {
            self.at
        } else {
            self.at + self.lasting
        }
    }

    pub(super) fn event(&self) -> Option<&Event> {
        self.trigger.as_ref().map(|trigger| &trigger.event)
    }

    /// Whether the sync that triggers this step waits until the fault is in effect. It does not if
    /// the fault first calls a function of the test, which may need an answer of that node. Nor can
    /// a pause or a skip complete meanwhile.
    pub(super) fn holds_sync(&self) -> bool {
        let calls_test =
            matches!(self.action, Action::Custom(_)) || matches!(self.target, Target::Role(_));
        matches!(
            self.trigger,
            Some(Trigger {
                event: Event::Sync(..),
                delay: Duration::ZERO
            })
        ) && !calls_test
            && !matches!(
                self.action,
                Action::Pause | Action::Slow(_) | Action::Clock(ClockFault::Skip(_))
            )
    }

    /// Returns the first version of the format that has this step.
    fn version(&self) -> usize {
        match self.action {
            _ if self.target == Target::Same
                || matches!(self.event(), Some(Event::Sync(Moment::Before, _))) =>
            {
                6
            }
            Action::Clock(ClockFault::Skip(_)) => 6,
            Action::Clock(_) => 5,
            _ if self.trigger.is_some() || !self.holders.is_empty() => 4,
            Action::Slow(_) => 4,
            Action::Ring | Action::Damage { .. } | Action::Custom(_) => 3,
            Action::TornPowerOff(_) => 2,
            _ => 1,
        }
    }

    /// Describes the configured fault from which this step was generated, without its concrete
    /// ranks and timing.
    pub(super) fn fault(&self) -> String {
        let action = self.action.configured();
        let fault = match (&self.target, &self.holders[..]) {
            (Target::Ranks(ranks), [Holder { role, rank }]) if *ranks == [*rank] => {
                format!("{action} {role}")
            }
            (Target::Ranks(ranks), _) if ranks.len() == 1 || self.action == Action::Ring => action,
            (Target::Ranks(ranks), _) => format!("{action} of {} nodes", ranks.len()),
            (Target::Source | Target::Same, _) => action,
            (target, _) => format!("{action} {target}"),
        };
        self.event()
            .map(|event| format!("{fault} when {event}"))
            .unwrap_or(fault)
    }
}

impl Action {
    pub(super) fn ends_process(&self) -> bool {
        matches!(
            self,
            Self::Kill | Self::PowerOff | Self::TornPowerOff(_) | Self::Damage { .. }
        )
    }

    pub(super) fn is_of_network(&self) -> bool {
        matches!(
            self,
            Self::Isolate
                | Self::Partition
                | Self::Mute
                | Self::Delay(_)
                | Self::Loss(_)
                | Self::Ring
        )
    }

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
        && name
            .chars()
            .all(|letter| letter.is_alphanumeric() || "-_".contains(letter))
        && !["all", "for"]
            .iter()
            .any(|word| name.eq_ignore_ascii_case(word))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_settings = self.repeat.is_some() || self.clients != Manner::default();
        let versions = self
            .steps
            .iter()
            .map(Step::version)
            .chain(has_settings.then_some(6));
        writeln!(
            f,
            "{MAGIC} {}",
            versions
                .chain([if self.has_overlaps() { 3 } else { 1 }])
                .max()
                .unwrap_or(1)
        )?;
        self.repeat
            .iter()
            .try_for_each(|passes| writeln!(f, "repeat {passes}"))?;
        self.clients
            .patience
            .iter()
            .try_for_each(|time| writeln!(f, "client_patience {time:?}"))?;
        self.clients
            .pace
            .iter()
            .try_for_each(|pace| writeln!(f, "client_pace {pace}"))?;
        let mut now = Duration::ZERO;
        for (index, step) in self.steps.iter().enumerate() {
            let goes_on = self
                .steps
                .get(index + 1)
                .is_some_and(|next| next.at < step.end());
            writeln!(
                f,
                "wait {:?}\n{}{step}",
                step.at - now,
                if goes_on { "start " } else { "" }
            )?;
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
            write!(
                f,
                " {} {role} is {rank}",
                if index == 0 { "where" } else { "and" }
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(text) => f.write_str(&quoted(text)),
            Self::Sync(Moment::Before, pattern) => write!(f, "syncing {}", quoted(pattern)),
            Self::Sync(Moment::After, pattern) => write!(f, "synced {}", quoted(pattern)),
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
            Self::Damage {
                harm,
                seed,
                pattern,
            } => write!(f, "{harm} {seed} {}", quoted(pattern)),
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
            Self::Ranks(ranks) => f.write_str(
                &ranks
                    .iter()
                    .map(usize::to_string)
                    .collect::<Vec<_>>()
                    .join(","),
            ),
            Self::Role(name) => f.write_str(name),
            Self::Source => f.write_str("it"),
            Self::Same => f.write_str("same node"),
        }
    }
}
