//! The cells of the survival matrix: how the origin ends, what its peer is doing, and which
//! descendants the peer has. `tests/it/cleanup/survival` runs them.

use std::fmt;
use std::str::FromStr;

/// Defines an enum whose values have names, with a list of all values.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($(#[$value_doc:meta])* $value:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $type { $($(#[$value_doc])* $value,)* }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$value,)*];
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$value => $name,)* })
            }
        }

        impl FromStr for $type {
            type Err = String;

            fn from_str(name: &str) -> Result<Self, String> {
                let found = Self::ALL.iter().find(|value| value.to_string() == name);
                found.copied().ok_or_else(|| format!("`{name}` is none of {}", [$($name,)*].join(", ")))
            }
        }
    };
}

named! {
    /// How the origin ends.
    Way {
        Pass = "pass",
        Assertion = "assertion",
        PanicInTask = "panic-in-task",
        Timetrap = "timetrap",
        Exit = "exit",
        Abort = "abort",
        StackOverflow = "stack-overflow",
        Segv = "segv",
        Term = "sigterm",
        Int = "sigint",
        Hup = "sighup",
        Kill = "sigkill",
        /// The origin replaces itself with another program, which knows nothing about its peers.
        Exec = "exec",
        /// SIGKILL to the `cargo test` that runs the origin.
        KillCargo = "sigkill-cargo",
        /// SIGKILL to the `cargo nextest run` that runs the origin.
        KillNextest = "sigkill-nextest",
        /// SIGKILL to the keeper. The origin continues, and ends what the keeper would have ended.
        KillKeeper = "sigkill-keeper",
        /// SIGKILL to the origin and its keeper, which has no time to act: the documented limit.
        KillBoth = "sigkill-both",
    }
}

impl Way {
    /// The ways that no process may survive, and that need no cargo: all before `KillCargo`.
    pub const PLAIN: &[Self] = Self::ALL.split_at(Self::KillCargo as usize).0;
    /// The ways that random cells seldom use, since cargo is slow.
    pub const CARGO: &[Self] = &[Self::KillCargo, Self::KillNextest];

    /// Whether a signal from outside ends the origin, at any moment.
    pub fn is_signal(self) -> bool {
        use Way::*;
        matches!(
            self,
            Term | Int | Hup | Kill | KillCargo | KillNextest | KillBoth
        )
    }

    /// Whether the process of the origin continues, so that only the processes below it must end.
    pub fn goes_on(self) -> bool {
        matches!(self, Self::Exec | Self::KillKeeper)
    }

    /// Whether the origin is a child of cargo.
    pub fn has_cargo(self) -> bool {
        matches!(self, Self::KillCargo | Self::KillNextest)
    }
}

named! {
    /// What the peer is doing when the origin ends.
    State {
        /// The program of `exec` has not become a node, and never will.
        BeforeHello = "before-hello",
        /// `enter_booting` without `started`.
        Booting = "booting",
        Idle = "idle",
        /// Every thread of its runtime is busy.
        Busy = "busy",
        /// Inside a stop hook that hangs.
        StopHook = "stop-hook",
        /// Three peers are stopping, each with another shutdown policy.
        Stopping = "stopping",
        Sigstopped = "sigstopped",
        /// Blocked on a full pipe.
        ConsoleFull = "console-full",
        NoDescriptors = "no-descriptors",
        /// The peer has just crashed, and its children are alive.
        Crashed = "crashed",
    }
}

named! {
    /// What the peer has started.
    Descendants {
        None = "alone",
        Child = "child",
        /// Ignores SIGTERM, SIGHUP, SIGINT and SIGQUIT.
        Stubborn = "stubborn",
        /// Double fork and setsid.
        Daemon = "daemon",
        /// A daemon with an empty environment, in another folder, with closed descriptors.
        Hidden = "hidden",
        /// A daemon that keeps the console open.
        Holder = "holder",
        /// Each generation leaves the session, starts the next one and exits.
        Forker = "forker",
        /// Four chains that fork as fast as they can: each process starts the next one and ends.
        Swarm = "swarm",
        /// A daemon whose first thread has ended, and whose other threads run.
        Leaderless = "leaderless",
        /// The peer is an origin itself, with a peer of its own.
        NestedNode = "nested-node",
        /// A child that is a test executable, with a peer of its own.
        NestedTest = "nested-test",
    }
}

/// One cell of the matrix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    pub way: Way,
    pub state: State,
    pub descendants: Descendants,
    /// TCP instead of standard I/O.
    pub tcp: bool,
    pub linked: bool,
    /// Ends the origin after this many milliseconds, whatever it has reached. They count from the
    /// start of the origin or, below cargo, of its test.
    pub after_ms: Option<u64>,
}

impl Cell {
    /// A cell with a linked peer on standard I/O, whose origin ends when the peer is in `state`.
    pub fn new(way: Way, state: State, descendants: Descendants) -> Self {
        Self {
            way,
            state,
            descendants,
            tcp: false,
            linked: true,
            after_ms: None,
        }
    }

    pub fn makes_sense(&self) -> bool {
        // A peer that has not started cannot be an origin.
        let has_started = !matches!(self.state, State::BeforeHello | State::Booting);
        if !has_started && self.descendants == Descendants::NestedNode {
            return false;
        }

        // Below cargo, the origin gets no message when its descendants have started. These states
        // need none.
        let needs_no_message = matches!(
            self.state,
            State::BeforeHello | State::Booting | State::Idle | State::Busy
        );
        needs_no_message || !self.way.has_cargo()
    }
}

/// Writes `sigkill/busy/daemon/tcp/linked`, and adds `/137` if the origin ends after 137 ms.
impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let connection = if self.tcp { "tcp" } else { "stdio" };
        let link = if self.linked { "linked" } else { "unlinked" };
        write!(
            f,
            "{}/{}/{}/{connection}/{link}",
            self.way, self.state, self.descendants
        )?;
        if let Some(ms) = self.after_ms {
            write!(f, "/{ms}")?;
        }
        Ok(())
    }
}

impl FromStr for Cell {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts: Vec<&str> = text.splitn(6, '/').collect();
        let [way, state, descendants, connection, link, ref rest @ ..] = parts[..] else {
            return Err(format!("`{text}` is no cell"));
        };
        let after_ms = match rest.first() {
            Some(ms) => Some(ms.parse().map_err(|error| format!("{ms}: {error}"))?),
            None => None,
        };

        Ok(Self {
            way: way.parse()?,
            state: state.parse()?,
            descendants: descendants.parse()?,
            tcp: connection == "tcp",
            linked: link == "linked",
            after_ms,
        })
    }
}
