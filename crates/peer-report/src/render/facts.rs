//! Renders the facts about the nodes of a failed test: their limits, and the errors that they have logged.

use peer_base::diag::node_id::NodeId;
use peer_base::util::sanitize;

use super::nodes::seconds;
use crate::cause::node_facts::{ErrorLine, NodeFacts, Pressure};
use crate::facts::limits::{MemoryLimit, Usage};

/// The maximum number of resource pressures that get their own line.
const PRESSURES: usize = 3;

/// Renders the facts in at most eight lines. Returns no lines if all nodes are healthy.
pub(crate) fn lines(facts: &NodeFacts) -> Vec<String> {
    let (shown, others) = facts.pressures.split_at(PRESSURES.min(facts.pressures.len()));
    let mut lines: Vec<String> = shown.iter().map(|(found, nodes)| pressure(found, nodes)).collect();
    let others: Vec<NodeId> = others.iter().flat_map(|(_, nodes)| nodes).cloned().collect();
    if !others.is_empty() {
        let verb = if others.len() == 1 { "is" } else { "are" };
        lines.push(format!("{} {verb} also near a resource limit, or slow to accept connections", subject(&others)));
    }
    lines.extend(facts.errors.kept.iter().map(error));
    if facts.errors.left_out > 0 {
        lines.push(format!("the output has {}", counted(facts.errors.left_out as u64, "other error")));
    }
    lines
}

fn pressure(pressure: &Pressure, nodes: &[NodeId]) -> String {
    let descriptors = pressure.descriptors.map(|Usage { used, limit }| format!("{used} of {limit} descriptors open"));
    let memory = pressure.memory.map(|(kind, Usage { used, limit })| match kind {
        MemoryLimit::AddressSpace => format!("{used} of {limit} MiB of address space in use"),
        MemoryLimit::Data => format!("{used} of {limit} MiB of data memory in use"),
        MemoryLimit::ControlGroup => format!("a control group with {used} of {limit} MiB of memory in use"),
    });
    let unaccepted = (pressure.unaccepted > 0)
        .then(|| format!("{} that it has not accepted", counted(pressure.unaccepted, "connection")));
    let parts: Vec<String> = [descriptors, memory, unaccepted].into_iter().flatten().collect();
    let each = if nodes.len() == 1 { "" } else { ": each" };
    format!("{}{each} has {}", subject(nodes), parts.join(", and "))
}

fn error(ErrorLine { text, nodes, count, first, .. }: &ErrorLine) -> String {
    let times = if *count == 1 { String::new() } else { format!(" {count} times, first") };
    let text = sanitize::text(text);
    format!("{} logged{times} at {}: {}", subject(nodes), seconds(*first), sanitize::for_job(&text))
}

/// Names the first node, and counts the others.
fn subject(nodes: &[NodeId]) -> String {
    match nodes {
        [] => String::new(),
        [only] => only.to_string(),
        [first, others @ ..] => format!("{first} and {}", more_nodes(others)),
    }
}

pub(super) fn more_nodes(others: &[NodeId]) -> String {
    counted(others.len() as u64, "more node")
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::cause::node_facts::Readings;
    use crate::facts::limits::{Limits, Listener};
    use crate::facts::line::{Line, LineKind};

    const UNTIL: Duration = Duration::from_secs(9);

    fn nodes() -> Vec<NodeId> {
        (0..8).map(|at| NodeId { name: format!("n{at}").into(), label: Some(format!("nodes[{at}]").into()) }).collect()
    }

    fn of_limits(limits: impl IntoIterator<Item = Limits>) -> NodeFacts {
        let nodes = nodes();
        NodeFacts::of(&nodes.iter().map(|node| node.name.to_string()).zip(limits).collect(), &nodes, &[], UNTIL)
    }

    fn of_output(output: &[(u64, &str, &str)]) -> NodeFacts {
        let line = |&(at, node, text): &(u64, &str, &str)| Line {
            at: Duration::from_secs(at),
            node: node.to_owned(),
            text: text.to_owned(),
            is_shown: false,
            kind: if text.starts_with("[peer]") { LineKind::Note } else { LineKind::Output },
        };
        NodeFacts::of(&Readings::default(), &nodes(), &output.iter().map(line).collect::<Vec<_>>(), UNTIL)
    }

    fn sockets(used: u64, unaccepted: u64) -> Limits {
        let listeners = vec![Listener { port: 7000, unaccepted }];
        Limits { descriptors: Some(Usage { used, limit: 96 }), listeners, ..Limits::default() }
    }

    fn memory(kind: MemoryLimit, used: u64) -> Limits {
        Limits { memory: vec![(kind, Usage { used: used << 20, limit: 200 << 20 })], ..Limits::default() }
    }

    #[test]
    fn healthy_nodes_have_no_facts() {
        assert!(of_limits([sockets(86, 0), memory(MemoryLimit::Data, 179), Limits::default()]).is_empty());
        let facts = of_output(&[
            (1, "n0", "INFO kv: 0 errors"),
            (2, "n0", "[peer] cannot resume it: Broken pipe (os error 32)"),
            (3, "", "ERROR the test has logged this"),
            (10, "n0", "ERROR after the failure"),
        ]);
        assert!(facts.is_empty() && lines(&facts).is_empty() && facts.has_exhausted().is_none());
    }

    #[test]
    fn a_node_at_its_limit_comes_first_and_equal_findings_are_counted() {
        let facts = of_limits([sockets(9, 1), sockets(96, 12), sockets(90, 0), sockets(90, 0), sockets(90, 0)]);
        let expected = [
            "`nodes[1]` has 96 of 96 descriptors open, and 12 connections that it has not accepted",
            "`nodes[0]` has 1 connection that it has not accepted",
            "`nodes[2]` and 2 more nodes: each has 90 of 96 descriptors open",
        ];
        assert_eq!((lines(&facts), facts.has_exhausted()), (expected.map(String::from).into(), Some(&nodes()[1])));
        assert_eq!(of_limits([sockets(95, 12)]).has_exhausted(), None);
    }

    #[test]
    fn a_full_control_group_singles_out_no_node() {
        let facts = of_limits([memory(MemoryLimit::ControlGroup, 200), memory(MemoryLimit::AddressSpace, 199)]);
        let expected = [
            "`nodes[1]` has 199 of 200 MiB of address space in use",
            "`nodes[0]` has a control group with 200 of 200 MiB of memory in use",
        ];
        assert_eq!((lines(&facts), facts.has_exhausted()), (expected.map(String::from).into(), Some(&nodes()[1])));
        assert_eq!(of_limits([memory(MemoryLimit::ControlGroup, 200)]).has_exhausted(), None);
    }

    #[test]
    fn further_findings_are_counted() {
        let lines = lines(&of_limits((1..=8).map(|unaccepted| sockets(9, unaccepted))));
        assert_eq!(
            lines[3..],
            ["`nodes[3]` and 4 more nodes are also near a resource limit, or slow to accept connections"]
        );
    }

    #[test]
    fn the_first_errors_and_the_last_one_are_shown() {
        let facts = of_output(&[
            (2, "n2", "2026-12-26T13:20:02Z ERROR lost 127.0.0.1:7002"),
            (3, "n2", "ERROR the disk is \x07full"),
            (4, "n2", "ERROR no quorum"),
            (5, "n2", "ERROR no leader"),
            (6, "n0", "2026-12-26T13:20:06Z ERROR lost 127.0.0.1:7000"),
            (7, "n2", "ERROR no quorum"),
            (1, "n1", "2026-12-26T13:20:01Z ERROR lost 127.0.0.1:7001"),
        ]);
        let lines = lines(&facts);
        assert_eq!(lines[0], "`nodes[1]` and 2 more nodes logged 3 times, first at 1.000s: lost 127.0.0.1:7001");
        assert!(lines[1].starts_with("`nodes[2]` logged at 3.000s: the disk is ") && !lines[1].contains('\x07'));
        assert_eq!(
            lines[2..],
            ["`nodes[2]` logged 2 times, first at 4.000s: no quorum", "the output has 1 other error"]
        );
    }

    #[test]
    fn a_panic_is_not_repeated_as_an_error() {
        let facts = of_output(&[
            (1, "n0", "thread 'kv' panicked at src/kv.rs:3:5:"),
            (2, "n1", "ERROR no leader"),
            (3, "n0", "assertion `left == right` failed: three are a quorum"),
            (4, "n0", "ERROR no quorum"),
        ]);
        assert_eq!(lines(&facts), ["`nodes[1]` logged at 2.000s: no leader", "`nodes[0]` logged at 4.000s: no quorum"]);
    }

    #[test]
    fn a_long_message_is_shortened() {
        let lines = lines(&of_output(&[(1, "n0", &format!("ERROR {}", "é".repeat(9000)))]));
        assert_eq!(lines, [format!("`nodes[0]` logged at 1.000s: {} ..", "é".repeat(100))]);
    }
}
