//! The kinds of faults that a test can request.

use std::ops::Range;
use std::time::Duration;

use peer_disk::SyncMoment;
use peer_node::diag::failure::Result;
use peer_report::facts::clock_fault::ClockFault;
use peer_runtime::Peer;

use super::custom::Custom;
use super::schedule::{Action, DamageKind, Event, Target};

/// A kind of fault for a [`Nemesis`](super::Nemesis). By default it hits one random node.
///
/// Needs the feature `faults`.
///
/// Network faults require a test with `network`. They affect only traffic between nodes, so the
/// test can still reach every node.
///
/// ```no_run
/// # use peer::{nemesis::Fault, prelude::*};
/// let faults = [
///     Fault::isolate()
///         .of("leader")
///         .lasting(Duration::from_secs(3)..Duration::from_secs(5)),
///     Fault::kill().of_any(2),
///     Fault::power_off().of_all(),
/// ];
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Fault {
    /// A seed in the action is a placeholder. Each step draws its own.
    pub(super) action: Action,
    /// Whether this is a placeholder for the default faults, which depend on the test. The action
    /// then means nothing.
    pub(super) is_defaults: bool,
    pub(super) is_torn: bool,
    pub(super) stops_node: bool,
    pub(super) custom: Option<Custom>,
    pub(super) aim: Aim,
    pub(super) lasting: Option<Range<Duration>>,
    /// The event for which the fault waits, if it has a trigger.
    pub(super) event: Option<Event>,
    /// The time between that event and the fault.
    pub(super) delay: Option<Range<Duration>>,
}

/// How the nodes of a fault are chosen.
#[derive(Clone, Debug)]
pub(super) enum Aim {
    /// The test has chosen no target. The fault hits one random node, half of the nodes if it is a
    /// partition, or the node of the event if it has a trigger.
    Usual,
    /// So many random nodes.
    Any(usize),
    Fixed(Target),
    /// The node with this role, or a random node while the role is vacant.
    Preferably(String),
}

impl Fault {
    fn new(action: Action) -> Self {
        Self {
            action,
            is_defaults: false,
            is_torn: false,
            stops_node: false,
            custom: None,
            aim: Aim::Usual,
            lasting: None,
            event: None,
            delay: None,
        }
    }

    /// Whether the fault takes turns in its lane, and waits for no event.
    pub(super) fn is_timed(&self) -> bool {
        self.event.is_none()
    }

    /// Makes the fault follow its event at once, so that it can hold a sync.
    pub(super) fn without_delay(self) -> Self {
        self.after(Duration::ZERO..Duration::ZERO)
    }

    /// Returns the role at which the fault aims.
    pub(super) fn role(&self) -> Option<&str> {
        match &self.aim {
            Aim::Fixed(Target::Role(role)) | Aim::Preferably(role) => Some(role),
            _ => None,
        }
    }

    /// Returns the name and the definition of a custom fault.
    pub(super) fn custom_definition(&self) -> Option<(&str, Custom)> {
        let Action::Custom(name) = &self.action else {
            return None;
        };
        let mut custom = self.custom.clone()?;
        custom.stops_node = self.stops_node;
        Some((name, custom))
    }

    /// Stands for all faults of a nemesis that [lists none](super::Nemesis::faults), so that you
    /// can add to them. Of the methods below, it takes only [`lasting`](Self::lasting).
    ///
    /// ```no_run
    /// # use peer::nemesis::Fault;
    /// let faults = [Fault::defaults(), Fault::loss(0.2)];
    /// ```
    pub fn defaults() -> Self {
        Self {
            is_defaults: true,
            ..Self::kill()
        }
    }

    /// Kills the nodes, and restarts them when the fault ends.
    pub fn kill() -> Self {
        Self::new(Action::Kill)
    }

    /// Pauses the nodes, and resumes them when the fault ends.
    pub fn pause() -> Self {
        Self::new(Action::Pause)
    }

    /// Lets the nodes run for only a share of the time, like a container whose processor quota is
    /// used up. `share` is above 0 and below 1.
    ///
    /// In each period of 100 ms, the nemesis [pauses](Peer::pause) the nodes and their descendants
    /// for the rest of that period. Stopping and resuming take a few milliseconds, so with a very
    /// small `share` the nodes run for longer than it says.
    pub fn slow(share: f64) -> Self {
        Self::new(Action::Slow(share))
    }

    /// Kills the nodes, discards what they have not synced, and restarts them when the fault ends.
    /// Needs `disks`.
    pub fn power_off() -> Self {
        Self::new(Action::PowerOff)
    }

    /// Delays each disk sync on the target nodes by `delay`. Requires a test with `disks`.
    pub fn delay_syncs(delay: Duration) -> Self {
        Self::new(Action::DelaySyncs(delay))
    }

    /// Lets the time `by` [pass](peer_runtime::Clock::skip) at once on the nodes, so that their
    /// leases and time-outs end early. Needs `clocks`.
    ///
    /// The end of the fault undoes nothing. So the skips of a node add up, and its wall clock stays
    /// ahead of the others.
    pub fn skip_clock(by: Duration) -> Self {
        Self::new(Action::Clock(ClockFault::Skip(by)))
    }

    /// Makes the wall clock of the nodes jump forward, and back again when the fault ends. Needs
    /// `clocks`.
    ///
    /// Clock faults that overlap combine as the methods of [`Clock`](peer_runtime::Clock) do. The
    /// end of one leaves the others in effect, including those that the test has injected itself.
    /// The test warns if none of the target nodes has read its clock during the fault.
    pub fn advance_clock(by: Duration) -> Self {
        Self::new(Action::Clock(ClockFault::Advance(by)))
    }

    /// Makes the wall clock of the nodes jump backward, and forward again when the fault ends.
    /// Needs `clocks`.
    pub fn set_back_clock(by: Duration) -> Self {
        Self::new(Action::Clock(ClockFault::SetBack(by)))
    }

    /// Lets the wall clock of the nodes [drift](peer_runtime::Clock::drift) at this rate. When the
    /// fault ends, a jump undoes what the clock has gained or lost. Needs `clocks`.
    pub fn drift_clock(rate: f64) -> Self {
        Self::new(Action::Clock(ClockFault::Drift(rate)))
    }

    /// Makes the wall clock of the nodes [jump back and forth](peer_runtime::Clock::strobe). Needs
    /// `clocks`.
    pub fn strobe_clock(by: Duration, period: Duration) -> Self {
        Self::new(Action::Clock(ClockFault::Strobe { by, period }))
    }

    /// Cuts the target nodes off from all other nodes. The target nodes can still reach each other.
    pub fn isolate() -> Self {
        Self::new(Action::Isolate)
    }

    /// Splits the cluster in two. By default one side is a random half of the nodes, rounded down.
    /// Nodes that share an address are always on the same side.
    pub fn partition() -> Self {
        Self::new(Action::Partition)
    }

    /// Places all nodes in a ring, in random order, and cuts each node off from all but its nearest
    /// neighbours. Each node still reaches a majority, but no two nodes reach the same majority.
    /// Needs at least four nodes, and takes no target.
    pub fn ring() -> Self {
        Self::new(Action::Ring).of_all()
    }

    /// Drops the packets that the target nodes send to other nodes. The target nodes still receive
    /// UDP, but TCP stalls in both directions.
    pub fn mute() -> Self {
        Self::new(Action::Mute)
    }

    /// Delays the packets from and to the nodes.
    pub fn delay(delay: Duration) -> Self {
        Self::new(Action::Delay(delay))
    }

    /// Drops a fraction of the packets from and to the target nodes. `share` is between 0 and 1.
    pub fn loss(share: f64) -> Self {
        Self::new(Action::Loss(share))
    }

    /// Kills the nodes, flips one bit in one file of each, and restarts them when the fault ends.
    /// Needs `own_dirs` or `disks`, and nodes on this machine.
    ///
    /// `pattern` is a case-sensitive glob, relative to the node's directory: `*` and `?` match
    /// within a name, `[0-9]` matches one of several characters, and `**` matches any number of
    /// directories. A seed in the schedule chooses the file, the bit, and the byte as a share of
    /// the file's length. The report names them. The fault leaves out empty files, files with more
    /// than one hard link, other file systems, and symbolic links with all that lies behind them.
    /// With `disks`, the whole damaged file counts as synced, so a later power loss does not undo
    /// the damage.
    ///
    /// [`run`](super::Nemesis::run) fails before the workload starts if the pattern is absolute or
    /// contains `..`, or if another node of the nemesis works in the node's directory. It also
    /// fails if the pattern never matches a file, or if a node crashes or does not restart. If your
    /// server rightly refuses a damaged file, start it through a script that then repairs or
    /// removes that file, as an operator would.
    ///
    /// The damage adds up: in a long run it reaches the files of a majority, which few systems
    /// survive. To keep it on one node, give the fault a [role](Self::of) that always returns that
    /// node.
    ///
    /// ```no_run
    /// # use peer::nemesis::Fault;
    /// let faults = [
    ///     Fault::flip_bit("**/*.blk"),
    ///     Fault::truncate("snapshots/*").of("leader"),
    /// ];
    /// ```
    pub fn flip_bit(pattern: impl Into<String>) -> Self {
        Self::new(Action::Damage {
            harm: DamageKind::FlipBit,
            seed: 0,
            pattern: pattern.into(),
        })
    }

    /// Like [`flip_bit`](Self::flip_bit), but cuts the file to a shorter length, which can be zero.
    pub fn truncate(pattern: impl Into<String>) -> Self {
        Self::new(Action::Damage {
            harm: DamageKind::Truncate,
            seed: 0,
            pattern: pattern.into(),
        })
    }

    /// Defines a fault of your own, such as a membership change or a compaction. The nemesis calls
    /// `begin` for each target node, waits for the duration of the fault, and calls `end` for each.
    /// The calls for several nodes run concurrently. `end` also runs if `begin` has failed, or if
    /// the run ends early.
    ///
    /// `name` stands for the fault in reports and schedule files. To replay a file, list the fault
    /// in [`faults`](super::Nemesis::faults) or [`beside`](super::Nemesis::beside). To list it
    /// twice, clone it.
    ///
    /// [`run`](super::Nemesis::run) fails if a function returns an error, or if it takes longer
    /// than [`recovery`](super::Nemesis::recovery) while no other fault is in effect. Beside
    /// another lane, the node may be down, paused or cut off, so retry with
    /// [`eventually`](peer_runtime::eventually).
    ///
    /// A fault that is due after a custom fault waits until `end` has returned. A custom fault also
    /// waits for the restart that ends the previous one.
    ///
    /// ```no_run
    /// # use peer::{nemesis::Fault, prelude::*};
    /// # async fn remove_member(node: &Peer) -> peer::Result { Ok(()) }
    /// # async fn add_member(node: &Peer) -> peer::Result { Ok(()) }
    /// let leave = Fault::custom(
    ///     "leave",
    ///     async |node| remove_member(&node).await,
    ///     async |node| add_member(&node).await,
    /// );
    /// let faults = [leave.stops_node().of("leader")];
    /// ```
    pub fn custom(
        name: impl Into<String>,
        begin: impl AsyncFn(Peer) -> Result + Send + Sync + 'static,
        end: impl AsyncFn(Peer) -> Result + Send + Sync + 'static,
    ) -> Self {
        Self {
            custom: Some(Custom::new(begin, end)),
            ..Self::new(Action::Custom(name.into()))
        }
    }

    /// Allows the target nodes of a [`custom`](Self::custom) fault to go down during the fault,
    /// with any exit status. A crash signal, such as SIGSEGV or SIGABRT, still fails the run, and
    /// so does a crash of a process that `end` has started. After `end`, the nemesis restarts a
    /// node that is still down. For any other fault, [`run`](super::Nemesis::run) fails.
    ///
    /// A node may take a moment to exit. So `end` waits until the node is down, or until 5 s after
    /// `begin` has returned. A shorter [`recovery`](super::Nemesis::recovery) shortens that time.
    ///
    /// If another fault overlaps this one, the node may learn late that it has to exit. It may then
    /// do so until no fault has been in effect for 5 s. The test prints a warning if such a late
    /// exit has another status than 0.
    ///
    /// Outside a nemesis, expect an exit with [`Peer::gone`].
    pub fn stops_node(self) -> Self {
        Self {
            stops_node: true,
            ..self
        }
    }

    /// Makes a [`power_off`](Self::power_off) keep a part of the unsynced changes, as
    /// [`Disk::tear`](peer_runtime::Disk::tear) does. The schedule has a seed for each such power
    /// loss. The power fails during the node's next sync, if one begins within 250 ms. For any
    /// other fault, [`run`](super::Nemesis::run) fails.
    pub fn torn(self) -> Self {
        Self {
            is_torn: true,
            ..self
        }
    }

    /// Makes the fault wait for a node to print a line that contains `text`, and then hit that
    /// node. [`of`](Self::of), [`of_any`](Self::of_any) and [`of_all`](Self::of_all) aim it
    /// elsewhere.
    ///
    /// ```no_run
    /// # use peer::{nemesis::Fault, prelude::*};
    /// let faults = [
    ///     Fault::isolate().of("leader"), // causes elections
    ///     Fault::isolate().when("Won election"),
    ///     Fault::power_off().of_all().when_synced("snapshots/*"),
    /// ];
    /// ```
    ///
    /// Such a *trigger* takes no turn in its lane: it waits during the whole run, and overlaps the
    /// other faults. So that the cluster can recover, it fires only one to three times in a row,
    /// and is armed again after one gap and one duration of the fault. It does not fire again for a
    /// node that it is still affecting. If it fires while no other fault is in effect, the run
    /// takes longer by its duration.
    ///
    /// The text is case-sensitive, and colour codes in the line do not count. The line must be
    /// printed after the run has begun, on standard output or standard error. A test that passes
    /// prints a warning if the trigger never fired.
    ///
    /// The node runs on while its line travels to the test. So the fault comes too late for a state
    /// that lasts less than a few milliseconds, and it is also late if the server buffers the line.
    /// If a sync marks the state, use [`when_syncing`](Self::when_syncing) or
    /// [`when_synced`](Self::when_synced), which hold the node in that sync.
    #[doc(alias("trigger", "on_line"))]
    pub fn when(self, text: impl Into<String>) -> Self {
        Self {
            event: Some(Event::Line(text.into())),
            ..self
        }
    }

    /// Like [`when`](Self::when), but waits until a node has synced a file or a directory that
    /// matches `pattern`. The pattern is a glob, as for [`flip_bit`](Self::flip_bit), or `.` for
    /// the node's own directory. Needs `disks`.
    ///
    /// The sync has saved its data, but does not return until the fault is in effect, or for 5 s at
    /// most. Other threads of the node keep running. The sync is not held for a fault with a
    /// [delay](Self::after), a [custom](Self::custom) fault, a fault on a [role](Self::of), a
    /// `pause`, `slow` or `skip_clock`.
    ///
    /// The default delay depends on the seed. There is none with the seeds that `peer` chooses,
    /// which have 16 digits and begin with `4000`, `5000` or `6000`. With any other seed, such as
    /// `PEER_SEED=7`, the fault has a random delay of up to 50 ms, and so seldom holds the sync. To
    /// hold the sync with any seed, add `.after(Duration::ZERO..Duration::ZERO)`.
    pub fn when_synced(self, pattern: impl Into<String>) -> Self {
        Self {
            event: Some(Event::Sync(SyncMoment::After, pattern.into())),
            ..self
        }
    }

    /// Like [`when_synced`](Self::when_synced), but holds the sync before it has saved anything,
    /// with any seed. So a power loss discards or [tears](Self::torn) what the node was about to
    /// sync.
    pub fn when_syncing(self, pattern: impl Into<String>) -> Self {
        Self {
            event: Some(Event::Sync(SyncMoment::Before, pattern.into())),
            ..self
        }
    }

    /// Sets the time between the event of a [trigger](Self::when) and its fault. The default is
    /// 0 ms to 50 ms after a line, and none after a sync. The node keeps running meanwhile, and
    /// injecting a fault takes a few milliseconds more. For a fault without an event,
    /// [`run`](super::Nemesis::run) fails.
    pub fn after(self, delay: Range<Duration>) -> Self {
        Self {
            delay: Some(delay),
            ..self
        }
    }

    /// Targets the node that has this [`role`](super::Nemesis::role) when the fault begins.
    pub fn of(self, role: &str) -> Self {
        Self {
            aim: Aim::Fixed(Target::Role(role.to_owned())),
            ..self
        }
    }

    /// Targets `count` randomly chosen nodes.
    pub fn of_any(self, count: usize) -> Self {
        Self {
            aim: Aim::Any(count),
            ..self
        }
    }

    /// Targets all nodes at once.
    pub fn of_all(self) -> Self {
        Self {
            aim: Aim::Fixed(Target::All),
            ..self
        }
    }

    /// Sets how long this fault lasts, overriding [the nemesis's setting](super::Nemesis::lasting).
    pub fn lasting(self, range: Range<Duration>) -> Self {
        Self {
            lasting: Some(range),
            ..self
        }
    }
}
