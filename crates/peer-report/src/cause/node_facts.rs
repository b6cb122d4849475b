//! Notable facts about the nodes of a failed test, whatever program they run: their state, what the
//! test has done to them, the resource limits that they are close to, and what they have logged.
//! These facts do not blame any node.
//!
//! | fact | shown for |
//! |---|---|
//! | a node is down or paused | every peer of the test, except a tool |
//! | nothing listens on a port | a declared port of a running node on this machine |
//! | a process waits for a file lock | a wait that no listed finding shows |
//! | the test's last faults | the last three faults that the test has injected |
//! | what does not follow a clock | a test that has changed a clock |
//! | a log file | a file that is named like a log, and has changed during the test |
//! | which node has a port or an address | one that the failure or a logged message contains |
//!
//! The options `ports`, `Ready::Tcp` and `Ready::Http` declare ports. Nothing listens on such a
//! port if no process has a TCP listener or a UDP socket on it. The faults are stops, kills,
//! restarts, signals, pauses, and faults of networks, disks and clocks. A port or an address is
//! explained only if it belongs to exactly one node.
//!
//! The modules `pressure`, `sessions` and `logs` describe the other facts. `summary.json` has all
//! readings of each node, notable or not.
//!
//! If a server closes its sockets before it exits, its exit may be listed here and not as the
//! cause. The line of an exit quotes the last output, which for Elixir is not the exception.

mod addresses;
mod faults;
mod logs;
mod messages;
mod pressure;
mod sessions;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use peer_base::diag::file_lock::FileLockWait;
use peer_base::diag::hang::ServingChild;
use peer_base::diag::node_id::NodeId;
use peer_base::util::sort;
use serde::Serialize;

pub use self::addresses::NodeAddress;
pub use self::faults::FaultFact;
pub use self::logs::{LogFact, LogFacts, LogSource};
pub use self::messages::LogMessage;
pub use self::pressure::ResourcePressure;
use self::sessions::Sessions;
use crate::facts::files::LogFile;
use crate::facts::line::Line;
use crate::facts::node_status::{NodeFailure, NodeStatus, Port};
use crate::facts::timeline::BandSpan;

/// How many of the newest faults are kept.
const MAX_LISTED_FAULTS: usize = 3;

/// The records of a failed attempt from which the facts about its nodes are derived.
#[derive(Clone, Copy, Default)]
pub struct FailureContext<'a> {
    pub nodes: &'a [NodeStatus],
    pub output: &'a [Line],
    /// A line for each exception that the runtime has recognised in `output`.
    pub exceptions: &'a [Line],
    pub log_files: &'a [LogFile],
    /// The long-lasting faults that the test has injected.
    pub bands: &'a [BandSpan],
    /// The texts that mark the test's own lines in the output of shared nodes.
    pub claims: &'a [String],
    /// The local and the remote address of each TCP connection of the test's own process. The list
    /// is empty if that process runs other tests, too.
    pub connections: &'a [[SocketAddr; 2]],
    /// The failure message.
    pub failure_message: &'a str,
    /// The time of the failure, measured from the start of the attempt.
    pub failed_at: Duration,
}

impl<'a> FailureContext<'a> {
    pub(super) fn sessions(&self) -> Sessions<'a> {
        Sessions {
            nodes: self.nodes,
            claims: self.claims,
            connections: self.connections,
        }
    }
}

/// The notable facts about the nodes of a test. Healthy and undisturbed nodes have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct NodeFacts {
    /// Each kind of resource pressure, with the nodes that are under it. Pressures that have
    /// reached a limit come first.
    pub pressures: Vec<(ResourcePressure, Vec<NodeId>)>,
    /// The nodes that cannot answer, each with the reason.
    pub absent_nodes: Vec<(NodeId, String)>,
    /// The declared ports on which nothing listens.
    pub closed_ports: Vec<(NodeId, Port)>,
    /// The notable database sessions. The ranking removes those to which a listed wait chain leads.
    pub sessions: Vec<ServingChild>,
    /// The waits for file locks. The ranking adds those that no listed finding shows.
    pub file_locks: Vec<FileLockWait>,
    pub logs: LogFacts,
    pub log_files: Vec<LogFile>,
    /// The newest faults, oldest first.
    pub faults: Vec<FaultFact>,
    /// What is known not to follow the clocks. `None` if the test has changed no clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_escapes: Option<BTreeSet<String>>,
    /// The addresses of nodes in the failure message.
    pub addresses: Vec<NodeAddress>,
}

impl NodeFacts {
    /// Collects all facts except for the database sessions, which `Evidence::add_facts` adds.
    pub fn collect(context: FailureContext<'_>) -> Self {
        let FailureContext {
            nodes, failed_at, ..
        } = context;

        let mut faults = faults::find_all(nodes, context.output, context.bands, failed_at);
        let newest_faults = faults.split_off(faults.len().saturating_sub(MAX_LISTED_FAULTS));

        // The failure itself describes a peer that did not start, with its state and its address.
        let mut undescribed_nodes = nodes.to_vec();
        undescribed_nodes.retain(|node| node.failure != Some(NodeFailure::FailedStart));
        let absent_nodes = undescribed_nodes
            .iter()
            .filter_map(|node| Some((node.id.clone(), node.absence.clone()?)))
            .collect();

        Self {
            pressures: group_by_pressure(nodes),
            absent_nodes,
            closed_ports: find_closed_ports(nodes),
            sessions: Vec::new(),
            file_locks: Vec::new(),
            logs: LogFacts::collect(
                context.sessions(),
                context.output,
                context.exceptions,
                failed_at,
            ),
            log_files: context.log_files.to_vec(),
            faults: newest_faults,
            clock_escapes: find_clock_escapes(context.bands),
            addresses: addresses::find(context.failure_message, &undescribed_nodes),
        }
    }

    /// Whether there is more to say than what the set-up has logged and what the test has done.
    pub(crate) fn has_trouble(&self) -> bool {
        let has_clock_escapes = self
            .clock_escapes
            .as_ref()
            .is_some_and(|escapes| !escapes.is_empty());
        let has_message_after_set_up = self
            .logs
            .shown
            .iter()
            .any(|fact| fact.source == LogSource::Test);

        !self.pressures.is_empty()
            || !self.absent_nodes.is_empty()
            || !self.closed_ports.is_empty()
            || !self.sessions.is_empty()
            || !self.file_locks.is_empty()
            || has_clock_escapes
            || has_message_after_set_up
    }

    /// Returns only what may explain why a peer has gone down: its messages, and the log files.
    pub fn about_failed_peers(&self) -> Self {
        Self {
            logs: self.logs.about_failed_peers(),
            log_files: self.log_files.clone(),
            ..Self::default()
        }
    }
}

/// Groups the nodes that are under the same pressure. Pressures that have reached a limit come
/// first.
fn group_by_pressure(nodes: &[NodeStatus]) -> Vec<(ResourcePressure, Vec<NodeId>)> {
    let mut groups: Vec<(ResourcePressure, Vec<NodeId>)> = Vec::new();
    for NodeStatus { id, limits, .. } in nodes {
        let Some(pressure) = limits.as_ref().and_then(ResourcePressure::from_limits) else {
            continue;
        };
        match groups.iter_mut().find(|(other, _)| *other == pressure) {
            Some((_, ids)) => ids.push(id.clone()),
            None => groups.push((pressure, vec![id.clone()])),
        }
    }

    sort::by_key(&mut groups, |(pressure, _)| !pressure.is_at_limit());
    groups
}

fn find_closed_ports(nodes: &[NodeStatus]) -> Vec<(NodeId, Port)> {
    let mut closed_ports = Vec::new();
    for node in nodes {
        for port in node.closed_ports() {
            closed_ports.push((node.id.clone(), port.clone()));
        }
    }
    closed_ports
}

/// Returns what is known not to follow the clocks, or `None` if none of the `bands` has changed a
/// clock.
fn find_clock_escapes(bands: &[BandSpan]) -> Option<BTreeSet<String>> {
    let has_clock_fault = bands.iter().any(|band| band.clock_escapes.is_some());
    if !has_clock_fault {
        return None;
    }

    let escape_lists = bands.iter().filter_map(|band| band.clock_escapes.as_ref());
    Some(escape_lists.flatten().cloned().collect())
}
