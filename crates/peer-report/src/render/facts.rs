//! Renders the facts about the nodes of a failed test: their limits, their state, their logs and
//! the test's faults.

use peer_base::diag::node_id::NodeId;
use peer_base::text::sanitize;

use super::nodes::seconds;
use super::waits::{child, list};
use crate::cause::node_facts::{Address, Fault, LogFact, NodeFacts, Pressure, Source};
use crate::facts::files::LogFile;
use crate::facts::limits::{MemoryLimit, Usage};
use crate::facts::standing::Port;
use crate::foreign::log_lines::Level;
use crate::foreign::titles::Work;

/// The maximum number of resource pressures that get their own line.
const PRESSURES: usize = 3;
/// The maximum number of lines about what does not follow a clock. The output of the nodes has them
/// all.
const ESCAPES: usize = 6;
/// The maximum number of log files that are named.
const LOG_FILES: usize = 5;

/// Renders the facts, the most telling first. Returns no lines if all nodes are healthy.
pub(crate) fn lines(facts: &NodeFacts) -> Vec<String> {
    let (shown, others) = facts
        .pressures
        .split_at(PRESSURES.min(facts.pressures.len()));
    let mut lines: Vec<String> = shown
        .iter()
        .map(|(found, nodes)| pressure(found, nodes))
        .collect();
    let others: Vec<NodeId> = others
        .iter()
        .flat_map(|(_, nodes)| nodes)
        .cloned()
        .collect();
    if !others.is_empty() {
        let verb = if others.len() == 1 { "is" } else { "are" };
        lines.push(format!(
            "{} {verb} also near a resource limit, or slow to accept connections",
            subject(&others)
        ));
    }
    let (locked, sessions): (Vec<_>, Vec<_>) = facts
        .sessions
        .iter()
        .partition(|it| Work::of(&it.title) == Work::WaitsForLock);
    let session = |it| format!("a connection leads to {}", child(it));
    lines.extend(locked.into_iter().map(session));

    lines.extend(facts.logs.shown.iter().map(logged));
    if facts.logs.left_out > 0 {
        lines.push(format!(
            "the output has {} with a warning or an error",
            counted(facts.logs.left_out as u64, "other message")
        ));
    }
    lines.extend(log_files(&facts.log_files));

    lines.extend(absent(&facts.absent));
    lines.extend(closed(&facts.closed));
    lines.extend(sessions.into_iter().map(session));
    lines.extend(facts.escapes.iter().flatten().take(ESCAPES).cloned());
    if !facts.faults.is_empty() {
        lines.push(format!(
            "the test's last faults: {}",
            facts
                .faults
                .iter()
                .map(fault)
                .collect::<Vec<_>>()
                .join("; ")
        ));
    }
    if facts.escapes.is_some() {
        lines.push(
            "file times stay real when a clock changes, and only a skip moves `Instant` and sleeps"
                .to_owned(),
        );
    }
    lines.extend(
        facts
            .addresses
            .iter()
            .map(|it| format!("in the failure, {}", address(it))),
    );
    lines
}

fn absent(nodes: &[(NodeId, String)]) -> Option<String> {
    let is_first = |at: &usize| nodes[..*at].iter().all(|(_, why)| *why != nodes[*at].1);
    let reasons = (0..nodes.len()).filter(is_first).map(|at| {
        let all = Vec::from_iter(
            nodes
                .iter()
                .filter(|(_, why)| *why == nodes[at].1)
                .map(|(node, _)| node),
        );
        format!(
            "{} {} {}",
            list(&all),
            if all.len() == 1 { "is" } else { "are" },
            nodes[at].1
        )
    });
    (!nodes.is_empty()).then(|| Vec::from_iter(reasons).join("; "))
}

fn closed(ports: &[(NodeId, Port)]) -> Option<String> {
    let port = |(node, Port { number, name }): &(NodeId, Port)| match name {
        Some(name) => format!("the port {name:?} ({number}) of {node}"),
        None => format!("the port {number} of {node}"),
    };
    (!ports.is_empty()).then(|| {
        format!(
            "nothing listens on {}",
            list(&ports.iter().map(port).collect::<Vec<_>>())
        )
    })
}

fn fault(Fault { node, text, at, .. }: &Fault) -> String {
    let node = node
        .as_ref()
        .map(|node| format!("{node} "))
        .unwrap_or_default();
    format!("{node}{text} at {}", seconds(*at))
}

fn address(
    Address {
        text,
        node,
        port_name,
        ..
    }: &Address,
) -> String {
    port_name.as_ref().map_or_else(
        || format!("{text} is {node}"),
        |name| format!("{text} is {name:?} of {node}"),
    )
}

fn pressure(pressure: &Pressure, nodes: &[NodeId]) -> String {
    let descriptors = pressure
        .descriptors
        .map(|Usage { used, limit }| format!("{used} of {limit} descriptors open"));
    let memory = pressure
        .memory
        .map(|(kind, Usage { used, limit })| match kind {
            MemoryLimit::AddressSpace => format!("{used} of {limit} MiB of address space in use"),
            MemoryLimit::Data => format!("{used} of {limit} MiB of data memory in use"),
            MemoryLimit::ControlGroup => {
                format!("a control group with {used} of {limit} MiB of memory in use")
            }
        });
    let unaccepted = (pressure.unaccepted > 0).then(|| {
        format!(
            "{} that it has not accepted",
            counted(pressure.unaccepted, "connection")
        )
    });
    let parts: Vec<String> = [descriptors, memory, unaccepted]
        .into_iter()
        .flatten()
        .collect();
    let each = if nodes.len() == 1 { "" } else { ": each" };
    format!("{}{each} has {}", subject(nodes), parts.join(", and "))
}

fn logged(fact: &LogFact) -> String {
    let verb = if fact.level == Level::Error {
        "logged"
    } else {
        "warned"
    };
    let times = match fact.count {
        1 => String::new(),
        count => format!(" {count} times, last"),
    };
    let source = match fact.source {
        Source::FailedPeer | Source::Test => "",
        Source::AnyTest => ", perhaps for another test",
        Source::SetUp if fact.count == 1 => ", during the set-up",
        Source::SetUp => ", first during the set-up",
    };
    let known = if fact.is_known {
        ", also seen in passing tests"
    } else {
        ""
    };
    let owners: String = fact
        .addresses
        .iter()
        .map(|it| format!(" [{}]", address(it)))
        .collect();

    format!(
        "{} {verb}{times} at {}{source}{known}: {}{owners}",
        subject(&fact.nodes),
        seconds(fact.last),
        foreign_text(&fact.text)
    )
}

fn log_files(files: &[LogFile]) -> Vec<String> {
    let mut lines = Vec::new();
    for file in files.iter().take(LOG_FILES) {
        let kind = if file.is_shared { "shared log" } else { "log" };
        let path = foreign_text(&file.path);
        if file.last_messages.is_empty() {
            lines.push(format!("the {kind} {path} has changed"));
        } else {
            lines.push(format!(
                "the last warnings and errors in the {kind} {path}:"
            ));
        }
        for message in &file.last_messages {
            lines.push(format!("  {}", foreign_text(message)));
        }
    }

    if files.len() > LOG_FILES {
        let others = (files.len() - LOG_FILES) as u64;
        lines.push(format!("and {}", counted(others, "other log")));
    }
    lines
}

/// Makes a peer's text safe for terminals and for the logs of CI.
fn foreign_text(text: &str) -> String {
    sanitize::escape_workflow_commands(&sanitize::text(text)).to_string()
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
    use crate::cause::node_facts::Scene;
    use crate::facts::limits::{Limits, Listener};
    use crate::facts::line::{Line, LineKind};
    use crate::facts::standing::Standing;

    fn nodes() -> Vec<NodeId> {
        (0..8)
            .map(|at| NodeId {
                name: format!("n{at}").into(),
                label: Some(format!("nodes[{at}]").into()),
            })
            .collect()
    }

    fn of_limits(limits: impl IntoIterator<Item = Limits>) -> NodeFacts {
        let node = |(id, limits)| Standing {
            limits: Some(limits),
            ..Standing::of(id)
        };
        NodeFacts::of(Scene {
            nodes: &nodes()
                .into_iter()
                .zip(limits)
                .map(node)
                .collect::<Vec<_>>(),
            ..Scene::default()
        })
    }

    fn of_output(output: &[(u64, &str, &str)]) -> NodeFacts {
        of_scene(
            &nodes()
                .into_iter()
                .map(|id| Standing {
                    role: String::new(),
                    ..Standing::of(id)
                })
                .collect::<Vec<_>>(),
            output,
            "",
        )
    }

    fn of_scene(nodes: &[Standing], output: &[(u64, &str, &str)], message: &str) -> NodeFacts {
        let line = |&(at, node, text): &(u64, &str, &str)| Line {
            at: Duration::from_secs(at),
            node: node.to_owned(),
            text: text.to_owned(),
            is_shown: false,
            kind: match text {
                _ if text.starts_with("[peer] killed") => LineKind::Fault,
                _ if text.starts_with("[peer]") => LineKind::Note,
                _ => LineKind::Output,
            },
        };
        let output = &output.iter().map(line).collect::<Vec<_>>();
        NodeFacts::of(Scene {
            nodes,
            output,
            message,
            until: Duration::from_secs(9),
            ..Scene::default()
        })
    }

    fn sockets(used: u64, unaccepted: u64) -> Limits {
        let listeners = vec![Listener {
            port: 7000,
            unaccepted,
        }];
        Limits {
            descriptors: Some(Usage { used, limit: 96 }),
            listeners,
            open_ports: Some(vec![7000]),
            ..Limits::default()
        }
    }

    fn memory(kind: MemoryLimit, used: u64) -> Limits {
        Limits {
            memory: vec![(
                kind,
                Usage {
                    used: used << 20,
                    limit: 200 << 20,
                },
            )],
            ..Limits::default()
        }
    }

    #[test]
    fn healthy_nodes_have_no_facts() {
        let facts = of_limits([
            sockets(86, 0),
            memory(MemoryLimit::Data, 179),
            Limits::default(),
        ]);
        assert!(facts == NodeFacts::default());
        let facts = of_output(&[
            (1, "n0", "INFO kv: 0 errors"),
            (
                2,
                "n0",
                "[peer] cannot resume it: Broken pipe (os error 32)",
            ),
            (3, "", "ERROR the test has logged this"),
            (10, "n0", "ERROR after the failure"),
        ]);
        assert!(facts == NodeFacts::default() && lines(&facts).is_empty());
    }

    #[test]
    fn a_node_at_its_limit_comes_first_and_equal_findings_are_counted() {
        let facts = of_limits([
            sockets(9, 1),
            sockets(96, 12),
            sockets(90, 0),
            sockets(90, 0),
            sockets(90, 0),
        ]);
        let expected = [
            "`nodes[1]` has 96 of 96 descriptors open, and 12 connections that it has not accepted",
            "`nodes[0]` has 1 connection that it has not accepted",
            "`nodes[2]` and 2 more nodes: each has 90 of 96 descriptors open",
        ];
        assert_eq!(lines(&facts), expected);
    }

    #[test]
    fn a_full_control_group_singles_out_no_node() {
        let facts = of_limits([
            memory(MemoryLimit::ControlGroup, 200),
            memory(MemoryLimit::AddressSpace, 199),
        ]);
        let expected = [
            "`nodes[1]` has 199 of 200 MiB of address space in use",
            "`nodes[0]` has a control group with 200 of 200 MiB of memory in use",
        ];
        assert_eq!(lines(&facts), expected);
    }

    #[test]
    fn further_findings_are_counted() {
        let lines = lines(&of_limits((1..=8).map(|unaccepted| sockets(9, unaccepted))));
        assert_eq!(
            lines[3..],
            [subject(&nodes()[3..])
                + " are also near a resource limit, or slow to accept connections"]
        );
    }

    #[test]
    fn equal_messages_are_one_line() {
        let facts = of_output(&[
            (2, "n2", "2026-12-26T13:20:02Z ERROR lost 127.0.0.1:7002"),
            (3, "n2", "WARN the disk is \x07slow"),
            (6, "n0", "2026-12-26T13:20:06Z ERROR lost 127.0.0.1:7000"),
            (1, "n1", "2026-12-26T13:20:01Z ERROR lost 127.0.0.1:7001"),
        ]);
        let [slow, lost] = &facts.logs.shown[..] else {
            panic!("{facts:?}")
        };
        assert_eq!(
            (&*lost.text, lost.count, lost.last.as_secs()),
            ("lost 127.0.0.1:7000", 3, 6)
        );
        assert_eq!(lost.nodes, [1, 2, 0].map(|at| nodes()[at].clone()));
        assert_eq!(lines(&facts), [logged(slow), logged(lost)]);
        assert!(logged(slow).contains("the disk is ") && !logged(slow).contains('\x07'));
    }

    #[test]
    fn the_state_of_the_nodes_and_the_faults_are_named() {
        let node = |(id, number)| Standing {
            ports: vec![Port {
                number,
                name: Some("rpc".into()),
            }],
            ..Standing::of(id)
        };
        let mut nodes: Vec<_> = nodes()
            .into_iter()
            .zip([7000, 28907, 28908, 28909])
            .map(node)
            .collect();
        (nodes[0].limits, nodes[3].limits) = (Some(sockets(9, 0)), Some(sockets(9, 0)));
        nodes[1..3]
            .iter_mut()
            .for_each(|node| node.absence = Some("down: killed".to_owned()));
        nodes[2].stops.push(Duration::from_secs(4));
        let output = [
            (1, "n3", "WARN slow"),
            (1, "n3", "WARN slow"),
            (2, "n1", "[peer] killed by `kill`"),
            (2, "n0", "ERROR link to peer lost port=28907"),
        ];
        let expected = [
            "`nodes[3]` warned 2 times, last at 1.000s: slow",
            "`nodes[0]` logged at 2.000s: link to peer lost port=28907 [28907 is \"rpc\" of \
             `nodes[1]`]",
            "`nodes[1]` and `nodes[2]` are down: killed",
            "nothing listens on the port \"rpc\" (28909) of `nodes[3]`",
            "the test's last faults: `nodes[1]` killed by `kill` at 2.000s; `nodes[2]` stopped at \
             4.000s",
            "in the failure, 127.0.0.1:28909 is \"rpc\" of `nodes[3]`",
        ];
        assert_eq!(
            lines(&of_scene(&nodes, &output, "127.0.0.1:28909: refused")),
            expected
        );
    }

    #[test]
    fn a_message_has_its_marks() {
        let mut fact = of_output(&[(1, "n0", "WARN slow")]).logs.shown.remove(0);
        (fact.source, fact.is_known) = (Source::SetUp, true);
        assert_eq!(
            logged(&fact),
            "`nodes[0]` warned at 1.000s, during the set-up, also seen in passing tests: slow"
        );
    }

    #[test]
    fn log_files_are_named_with_their_last_messages() {
        let file = |message: Option<&str>| LogFile {
            path: "/a/error.log".into(),
            is_shared: message.is_none(),
            last_messages: Vec::from_iter(message.map(str::to_owned)),
        };
        let mut files = vec![file(None); 7];
        files[0] = file(Some("no upstream"));

        let lines = log_files(&files);
        assert_eq!(
            [&lines[0], &lines[1], &lines[2], &lines[6]],
            [
                "the last warnings and errors in the log /a/error.log:",
                "  no upstream",
                "the shared log /a/error.log has changed",
                "and 2 other logs"
            ]
        );
    }

    #[test]
    fn a_long_message_is_shortened() {
        let lines = lines(&of_output(&[(
            1,
            "n0",
            &format!("ERROR {}", "é".repeat(9000)),
        )]));
        assert!(
            lines.len() == 1 && lines[0].ends_with(&format!(" {0} .. {0}", "é".repeat(50))),
            "{lines:?}"
        );
    }
}
