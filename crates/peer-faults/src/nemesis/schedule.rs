//! A schedule: which fault hits which nodes, when, and for how long. Its `Display` is the format of
//! its file.
//!
//! A *step* is one fault in a schedule. A *timed* step begins at its place in the schedule. A step
//! with a *trigger* is only armed there, and begins when a node prints a line or syncs a file. One
//! *pass* plays all steps once.
//!
//! ```text
//! peer schedule 4
//! wait 1s
//! start isolate 0 for 5s                  from 1 s to 6 s; `start` does not wait for the end
//! wait 2s
//! kill it for 1s when "Won" after 0ns     armed at 3 s
//! wait 0ns
//! pause leader for 1s                     from 3 s to 4 s
//! wait 4s                                 the rest is the 2 s after the end of `isolate`
//! end
//! ```
//!
//! A schedule specifies the gaps between faults, not wall-clock times, because the duration of
//! restarts and elections varies. So a slow machine injects the same faults, into a cluster that
//! has recovered.

use std::fmt;
use std::time::Duration;

use peer_disk::SyncMoment;
use peer_report::facts::clock_fault::ClockFault;
use peer_report::phrases::count_with_noun;

use super::words::quoted;
use crate::history::ClientTiming;

/// The start of the first line of a schedule file. The format version follows it.
pub(super) const HEADER: &str = "peer schedule";

/// The versions of the format. A schedule is written in the first version that can express it.
///
/// | version | adds |
/// |---|---|
/// | 2 | `torn_power_off` |
/// | 3 | `start`, `ring`, `flip_bit`, `truncate`, `custom` |
/// | 4 | `slow`, `when`, `where` |
/// | 5 | the faults of clocks |
/// | 6 | `repeat`, `client_patience`, `client_pace`, `skip_clock`, `same node`, `when syncing` |
/// | 7 | `client_retries`, `client_returns` |
/// | 8 | `allow_idle_faults` |
pub(super) const VERSIONS: [&str; 8] = ["1", "2", "3", "4", "5", "6", "7", "8"];

/// The maximum value of a duration in a schedule, except for the jump of a clock.
pub(super) const MAX_DURATION: Duration = Duration::from_secs(7 * 24 * 60 * 60);

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Schedule {
    /// The faults, in the order in which they begin.
    pub(crate) steps: Vec<Step>,
    /// The fault-free time after all faults have ended.
    pub(crate) rest: Duration,
    /// The minimum number of passes. If it is set, further passes follow while a fault has had no
    /// effect.
    pub(super) repeat: Option<u32>,
    /// Whether a fault without an effect is only a note, provided that another fault had one.
    pub(super) allows_idle_faults: bool,
    /// How the schedule changes the timing of the clients.
    pub(super) clients: ClientTiming,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    /// When the fault begins. This time counts only gaps and faults: it stands still while the
    /// nemesis waits for a restart, a role or the clients. A fault with a trigger is armed at this
    /// time, and its duration does not count.
    pub(super) at: Duration,
    pub(super) action: Action,
    pub(super) target: Target,
    pub(super) lasting: Duration,
    pub(super) trigger: Option<Trigger>,
    /// The holders of roles that the ranks of the target assume. If another node has such a role
    /// when the fault begins, the two nodes change places.
    pub(super) holders: Vec<RoleHolder>,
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
    Sync(SyncMoment, String),
}

/// The node that has a role.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct RoleHolder {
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
        harm: DamageKind,
        seed: u64,
        pattern: String,
    },
    /// The fault that the test has defined under this name.
    Custom(String),
}

/// What happens to a damaged file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum DamageKind {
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
    /// The nodes that the last timed step has hit.
    Same,
}

impl Schedule {
    /// Returns when the last fault ends.
    pub(super) fn end(&self) -> Duration {
        self.steps.iter().map(Step::end).max().unwrap_or_default()
    }

    /// Returns the rest that a schedule needs if it keeps only the steps with these indices.
    ///
    /// The last kept step may be a trigger whose event comes only just before the next step of this
    /// schedule is due. So the rest lasts at least until then.
    pub(super) fn rest_after(&self, kept: impl Iterator<Item = usize> + Clone) -> Duration {
        let kept_ends = kept.clone().map(|index| self.steps[index].end());
        let end = kept_ends.max().unwrap_or_default();

        let first_later_index = kept.max().map_or(0, |last| last + 1);
        let later_steps = &self.steps[first_later_index..];
        match later_steps.iter().find(|step| step.at > end) {
            Some(next) => self.rest.max(next.at - end),
            None => self.rest,
        }
    }

    /// Whether two faults can be in effect at once. A trigger can fire at any time, so it counts.
    pub(super) fn has_overlaps(&self) -> bool {
        self.has_triggers() || self.steps.windows(2).any(|pair| pair[1].at < pair[0].end())
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.steps.iter().any(|step| step.trigger.is_some())
    }

    pub(super) fn has_timed_steps(&self) -> bool {
        self.steps.iter().any(Step::is_timed)
    }

    /// Whether the events of the nodes or their roles decide what a fault hits.
    pub(crate) fn is_adaptive(&self) -> bool {
        self.steps
            .iter()
            .any(|step| step.trigger.is_some() || !step.holders.is_empty())
    }

    /// Counts the faults, and names them if they are few: ``1 fault (`kill 0 for 1s`) 3 times``.
    pub(crate) fn short_description(&self) -> String {
        const MAX_NAMED_FAULTS: usize = 2;

        let mut text = count_with_noun(self.steps.len(), "fault");
        if (1..=MAX_NAMED_FAULTS).contains(&self.steps.len()) {
            text += &format!(" ({})", list_faults(&self.steps));
        }
        if let Some(passes) = self.repeat
            && passes > 1
        {
            text += &format!(" {passes} times");
        }
        text
    }

    /// Sets the minimum number of passes, unless the schedule damages files. Such damage is never
    /// repeated, because it adds up.
    pub(super) fn with_passes(mut self, passes: u32) -> Self {
        let damages_files = self
            .steps
            .iter()
            .any(|step| matches!(step.action, Action::Damage { .. }));
        if damages_files {
            return self;
        }

        // `repeat 1` differs from no setting only in that it allows extra passes for a fault that
        // has had no effect.
        let needs_setting = if passes > 1 {
            !self.steps.is_empty()
        } else {
            self.steps.iter().any(|step| self.may_miss_effect(step))
        };
        self.repeat = needs_setting.then_some(passes);
        self
    }

    /// Whether the effect of a step depends on what the nodes happen to do at its time.
    fn may_miss_effect(&self, step: &Step) -> bool {
        // The wait for a role may outlast the fault that the step is meant to overlap.
        let may_miss_overlap = matches!(step.target, Target::Role(_)) && self.has_overlaps();
        may_miss_overlap
            || step.trigger.is_some()
            || step.action.is_network_fault()
            || matches!(step.action, Action::TornPowerOff(_) | Action::DelaySyncs(_))
    }

    /// Returns the first version of the format that can express this schedule.
    /// `docs/src/formats.md` lists what each version has added.
    fn format_version(&self) -> usize {
        if self.allows_idle_faults {
            return 8;
        }
        if self.clients.is_busy() {
            return 7;
        }
        if self.repeat.is_some() || self.clients != ClientTiming::default() {
            return 6;
        }

        let base_version = if self.has_overlaps() { 3 } else { 1 };
        self.steps
            .iter()
            .map(Step::format_version)
            .fold(base_version, usize::max)
    }
}

/// Returns the step whose target `same node` means in a step that follows `earlier_steps`.
pub(super) fn same_node_origin(earlier_steps: &[Step]) -> Option<&Step> {
    earlier_steps.iter().rfind(|step| step.is_independent())
}

/// Lists faults for a message: `` `a`, `b` and `c` ``. A long list keeps only its last entries.
pub(super) fn list_faults(faults: impl IntoIterator<Item: fmt::Display>) -> String {
    const MAX_ENTRIES: usize = 6;

    let mut entries: Vec<String> = faults
        .into_iter()
        .map(|fault| format!("`{fault}`"))
        .collect();
    if entries.len() > MAX_ENTRIES {
        // The count of the omitted faults takes the place of one entry.
        let omitted = entries.len() - (MAX_ENTRIES - 1);
        entries.splice(..omitted, [format!("{omitted} other faults")]);
    }

    let last = entries.pop().unwrap_or_default();
    if entries.is_empty() {
        last
    } else {
        format!("{} and {last}", entries.join(", "))
    }
}

impl Step {
    /// Whether the step begins at a fixed place in the schedule, and not on an event.
    pub(super) fn is_timed(&self) -> bool {
        self.trigger.is_none()
    }

    /// Whether the step depends neither on an event nor on the nodes of an earlier step.
    pub(super) fn is_independent(&self) -> bool {
        self.is_timed() && self.target != Target::Same
    }

    /// Returns when the step ends in the schedule. A trigger takes no time there.
    pub(super) fn end(&self) -> Duration {
        if self.is_timed() {
            self.at + self.lasting
        } else {
            self.at
        }
    }

    pub(super) fn event(&self) -> Option<&Event> {
        self.trigger.as_ref().map(|trigger| &trigger.event)
    }

    /// Returns a copy of this step with another target.
    pub(super) fn aimed_at(&self, target: Target) -> Self {
        Self {
            target,
            ..self.clone()
        }
    }

    /// Whether the sync that triggers this step waits until the fault is in effect.
    pub(super) fn holds_sync(&self) -> bool {
        let follows_sync_at_once = self.trigger.as_ref().is_some_and(|trigger| {
            matches!(trigger.event, Event::Sync(..)) && trigger.delay.is_zero()
        });
        // A function of the test may need an answer from the node whose sync would be held.
        let calls_test =
            matches!(self.action, Action::Custom(_)) || matches!(self.target, Target::Role(_));
        // A pause or a skip cannot complete while a sync is held. A slow node is paused, too.
        let waits_for_threads = matches!(
            self.action,
            Action::Pause | Action::Slow(_) | Action::Clock(ClockFault::Skip(_))
        );
        follows_sync_at_once && !calls_test && !waits_for_threads
    }

    /// Describes the configured fault from which this step was drawn, without its concrete ranks
    /// and timing. For example, `kill 0,2 for 1s` gives `kill of 2 nodes`.
    pub(super) fn configured_fault(&self) -> String {
        let action = self.action.configured_name();
        let fault = match &self.target {
            Target::Ranks(ranks) => match &self.holders[..] {
                [holder] if *ranks == [holder.rank] => format!("{action} {}", holder.role),
                _ if ranks.len() == 1 || self.action == Action::Ring => action,
                _ => format!("{action} of {} nodes", ranks.len()),
            },
            Target::Source | Target::Same => action,
            Target::All | Target::Role(_) => format!("{action} {}", self.target),
        };

        match self.event() {
            Some(event) => format!("{fault} when {event}"),
            None => fault,
        }
    }

    /// Returns the first version of the format that can express this step.
    fn format_version(&self) -> usize {
        let waits_for_sync_start = matches!(self.event(), Some(Event::Sync(SyncMoment::Before, _)));
        let syntax_version = if self.target == Target::Same || waits_for_sync_start {
            6
        } else if self.trigger.is_some() || !self.holders.is_empty() {
            4
        } else {
            1
        };
        syntax_version.max(self.action.format_version())
    }
}

impl Action {
    pub(super) fn ends_process(&self) -> bool {
        matches!(
            self,
            Self::Kill | Self::PowerOff | Self::TornPowerOff(_) | Self::Damage { .. }
        )
    }

    pub(super) fn is_network_fault(&self) -> bool {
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

    pub(super) fn is_custom(&self) -> bool {
        matches!(self, Self::Custom(_))
    }

    /// Describes the action without the seed that a schedule has drawn for it.
    pub(super) fn configured_name(&self) -> String {
        match self {
            Self::TornPowerOff(_) => "torn_power_off".to_owned(),
            Self::Damage { harm, pattern, .. } => format!("{harm} {}", quoted(pattern)),
            _ => self.to_string(),
        }
    }

    /// Returns the first version of the format that has this action.
    fn format_version(&self) -> usize {
        match self {
            Self::Clock(ClockFault::Skip(_)) => 6,
            Self::Clock(_) => 5,
            Self::Slow(_) => 4,
            Self::Ring | Self::Damage { .. } | Self::Custom(_) => 3,
            Self::TornPowerOff(_) => 2,
            _ => 1,
        }
    }
}

/// Whether `name` is a valid role name in a schedule file.
pub(super) fn is_role_name(name: &str) -> bool {
    let is_word = name.starts_with(char::is_alphabetic)
        && name
            .chars()
            .all(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    let is_keyword = name.eq_ignore_ascii_case("all") || name.eq_ignore_ascii_case("for");
    is_word && !is_keyword
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER} {}", self.format_version())?;
        if let Some(passes) = self.repeat {
            writeln!(f, "repeat {passes}")?;
        }
        if self.allows_idle_faults {
            writeln!(f, "allow_idle_faults")?;
        }
        if let Some(patience) = self.clients.patience {
            writeln!(f, "client_patience {patience:?}")?;
        }
        if let Some(pace) = self.clients.pace {
            writeln!(f, "client_pace {pace}")?;
        }
        if let Some(retries) = self.clients.retries {
            writeln!(f, "client_retries {retries}")?;
        }
        if let Some(returns) = self.clients.returns {
            writeln!(f, "client_returns {returns}")?;
        }

        // A wait counts from the end of the previous fault, or from its beginning after `start`.
        let mut now = Duration::ZERO;
        for (index, step) in self.steps.iter().enumerate() {
            writeln!(f, "wait {:?}", step.at - now)?;
            let next = self.steps.get(index + 1);
            let overlaps_next = next.is_some_and(|next| next.at < step.end());
            if overlaps_next {
                writeln!(f, "start {step}")?;
                now = step.at;
            } else {
                writeln!(f, "{step}")?;
                now = step.end();
            }
        }

        writeln!(f, "wait {:?}", self.end() + self.rest - now)?;
        writeln!(f, "end")
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} for {:?}", self.action, self.target, self.lasting)?;
        if let Some(Trigger { event, delay }) = &self.trigger {
            write!(f, " when {event} after {delay:?}")?;
        }
        for (index, RoleHolder { role, rank }) in self.holders.iter().enumerate() {
            let keyword = if index == 0 { "where" } else { "and" };
            write!(f, " {keyword} {role} is {rank}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(text) => f.write_str(&quoted(text)),
            Self::Sync(SyncMoment::Before, pattern) => write!(f, "syncing {}", quoted(pattern)),
            Self::Sync(SyncMoment::After, pattern) => write!(f, "synced {}", quoted(pattern)),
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
            Self::Custom(name) if is_role_name(name) => write!(f, "custom {name}"),
            Self::Custom(name) => write!(f, "custom {}", quoted(name)),
        }
    }
}

impl fmt::Display for DamageKind {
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
            Self::Ranks(ranks) => {
                let ranks: Vec<String> = ranks.iter().map(usize::to_string).collect();
                f.write_str(&ranks.join(","))
            }
            Self::Role(name) => f.write_str(name),
            Self::Source => f.write_str("it"),
            Self::Same => f.write_str("same node"),
        }
    }
}
