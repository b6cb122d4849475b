//! The cells of `tests/it/crashes/operation_matrix`. In each, a peer dies, and the test does one
//! thing with that peer. The driver names a cell to its subject by its index in [`cells`].

use peer::Reason;

/// The kind of the peer that dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Node,
    /// A node with an executable of its own.
    Exec,
    Program,
    /// A node on another host.
    Remote,
    Erlang,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    Exit,
    Abort,
    Segfault,
    /// A segmentation fault with a slow signal handler. Erlang writes its crash dump instead.
    SlowHandler,
    OutsideKill,
    /// A panic with a slow destructor. It ends only the kinds `Exec` and `Program`, whose main
    /// thread panics, so no cell has it.
    Panic,
}

impl Death {
    /// What a report says about this death.
    pub fn reason(self, kind: Kind) -> Reason {
        match self {
            Self::Exit => Reason::Exited(3),
            Self::Abort => Reason::Killed(6),
            Self::SlowHandler if kind == Kind::Erlang => Reason::Exited(1),
            Self::Segfault | Self::SlowHandler => Reason::Killed(11),
            Self::OutsideKill => Reason::Killed(9),
            Self::Panic => Reason::Exited(101),
        }
    }
}

/// When the operation begins, relative to the death.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    Before,
    During,
    After,
}

/// Where the test performs the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    Body,
    History,
    /// In the workload of a nemesis that has the peer among its nodes.
    Nemesis,
    /// In a history, in the workload of a nemesis for other nodes.
    HistoryBesideNemesis,
}

#[derive(Clone, Copy, Debug)]
pub struct Cell {
    pub kind: Kind,
    pub death: Death,
    /// One of the [`OPERATIONS`].
    pub methods: &'static [&'static str],
    pub timing: Timing,
    pub context: Context,
}

impl Cell {
    /// Whether the test ends the peer before it can die.
    pub fn prevents_death(&self) -> bool {
        let ends_peer = match self.methods {
            ["stop" | "kill" | "signal"] => true,
            // A peer on another host has no disk, so it cannot lose power.
            ["power_off"] => self.kind != Kind::Remote,
            _ => false,
        };
        ends_peer && self.timing == Timing::Before
    }

    pub fn needs_disk(&self) -> bool {
        matches!(self.methods, ["power_off" | "disk", ..])
    }
}

/// The methods of `Peer` that each operation calls. Those that only read a field share an
/// operation, and so do those that send without waiting.
pub const OPERATIONS: [&[&str]; 21] = [
    &[
        "name",
        "node",
        "ip",
        "addr",
        "port",
        "priv_dir",
        "options",
        "command_line",
        "os_pid",
        "output",
        "all_output",
    ],
    &["cast", "apply_cast", "send"],
    &["input", "end_input"],
    &["call"],
    &["hold"],
    &["apply"],
    &["eval"],
    &["next_line"],
    &["wait_for_line", "wait_for_output"],
    &["barrier"],
    &["gone"],
    &["state"],
    &["exit_status"],
    &["stop"],
    &["kill"],
    &["restart"],
    &["restart_with"],
    &["power_off"],
    &["signal"],
    &["pause", "resume"],
    &["disk", "clock"],
];

/// How many cells one process runs. It has to read its debug information only once.
pub const BATCH_SIZE: usize = 40;

/// The comment of a cell whose operation has shown it that the peer is down.
pub const SAW_THE_END: &str = "the operation showed the end";

pub const RUST_KINDS: [Kind; 4] = [Kind::Node, Kind::Exec, Kind::Program, Kind::Remote];

const DEATHS: [Death; 5] = [
    Death::Exit,
    Death::Abort,
    Death::Segfault,
    Death::SlowHandler,
    Death::OutsideKill,
];

const TIMINGS: [Timing; 3] = [Timing::Before, Timing::During, Timing::After];

const CONTEXTS: [Context; 4] = [
    Context::Body,
    Context::History,
    Context::Nemesis,
    Context::HistoryBesideNemesis,
];

/// All cells, always in the same order.
pub fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for kind in RUST_KINDS.into_iter().chain([Kind::Erlang]) {
        for death in DEATHS {
            for methods in OPERATIONS {
                for timing in TIMINGS {
                    cells.extend(CONTEXTS.map(|context| Cell {
                        kind,
                        death,
                        methods,
                        timing,
                        context,
                    }));
                }
            }
        }
    }
    cells
}
