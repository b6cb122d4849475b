//! The reasons for which a nemesis refuses a fault before it runs.

use std::ops::Range;
use std::time::Duration;

use super::words::quoted;

/// Why a fault is invalid, or cannot run in this test. The caller adds the name of the fault, or
/// its line in a schedule.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum InvalidFault {
    /// A broken rule that needs no further facts.
    #[error("{0}")]
    Rule(&'static str),
    /// The error of `ClockFault::check`.
    #[error("{0}")]
    Clock(String),
    #[error("the nodes have the ranks 0 to {highest}")]
    Rank { highest: usize },
    #[error("it cannot hit {count} of {nodes} nodes")]
    Count { count: usize, nodes: usize },
    #[error("the range {0:?} must not end before it starts, and must not exceed 7 days")]
    TimeRange(Range<Duration>),
    #[error("{0:?} cannot be the text of a trigger: use a part of one line")]
    TriggerText(String),
    #[error("the pattern is malformed: {0}")]
    Pattern(&'static str),
    #[error("add `{device}s` to `#[peer_test]`")]
    NoDevices { device: &'static str },
    #[error(
        "`{node}` (rank {rank}) has no {device}; start it with `{device}: true`, or aim the fault \
         at other nodes"
    )]
    NoDevice {
        node: String,
        rank: usize,
        device: &'static str,
    },
    #[error("`{node}` runs on another host, where the nemesis cannot damage files")]
    OtherHost { node: String },
    #[error(
        "`{node}` has no directory of its own; add `own_dirs` to `#[peer_test]`, or \
         `own_dir: true` to `ct_peer!`"
    )]
    NoDirectory { node: String },
    #[error("`{node}` shares its directory with `{other}`")]
    SharedDirectory { node: String, other: String },
    #[error(
        "`{0}` cannot be a role: use one word that begins with a letter, but not `all` or `for`"
    )]
    RoleName(String),
    #[error("{}{}", explain_unknown_role(.role), suggest_names(.known))]
    UnknownRole { role: String, known: Vec<String> },
    #[error("{0:?} cannot be the name of a custom fault: use one line of text")]
    CustomName(String),
    #[error(
        "two different custom faults have the name `{0}`; rename one, or clone the fault to list \
         it twice"
    )]
    AmbiguousCustom(String),
    #[error(
        "there is no custom fault `{name}`; add `Fault::custom({}, ..)` to `faults`{}",
        quoted(.name),
        suggest_names(.known)
    )]
    UnknownCustom { name: String, known: Vec<String> },
}

/// Explains an unknown role. `it` and `same` are usually a mistyped target, and no role at all.
fn explain_unknown_role(role: &str) -> String {
    match role {
        "it" => "`it` is the node of an event; add `when ..`, or write a rank".to_owned(),
        "same" => "write `same node` for the node of the last fault".to_owned(),
        _ => format!("there is no role `{role}`; add `.role(\"{role}\", ..)`"),
    }
}

/// Offers each of the known names in place of an unknown one.
fn suggest_names(names: &[String]) -> String {
    names
        .iter()
        .map(|name| format!(", or write `{name}`"))
        .collect()
}
