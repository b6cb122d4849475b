//! Reduces a run to the facts that the golden files of behaviour hold: the typed fields of its
//! results, and its trace.
//!
//! Some fields are prose, such as `cause`. Of those only the data remains, in braces, so a
//! rewording changes nothing.

use std::collections::BTreeSet;
use std::process::Command;

use peer::Reason;
use serde_json::Value;
use support::runs::mentions;
use support::{Ran, dumps, root};

use crate::events::{JSON, events, list, results, string};
use crate::golden::{self, TRACE};

/// The ways in which the nodes of the suites go down.
pub(crate) const REASONS: [Reason; 6] = [
    Reason::Exited(0),
    Reason::Exited(3),
    Reason::Exited(5),
    Reason::Killed(6),
    Reason::Killed(9),
    Reason::BootTimeout,
];

/// Texts that the suites provoke: errors of the standard library, and the command of a leaked
/// process.
const PROVOKED: [&str; 4] = [
    "invalid digit found in string",
    "No such file or directory",
    "Too many open files",
    "sleep 1000",
];

/// A module of a suite.
pub(crate) struct Scenario {
    /// The beginning of the names of its tests.
    prefix: String,
    /// Its string literals, split at placeholders and line breaks.
    literals: Vec<String>,
}

impl Scenario {
    /// Reads `tests/suites/SUITE/MODULE.rs`.
    pub(crate) fn new(suite: &str, module: &str) -> Self {
        let source = dumps::text(root().join(format!("tests/suites/{suite}/{module}.rs")));
        let code = source
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"))
            .collect::<String>();
        let code = code.replace("\\n", "\n").replace("\\r", "\n");
        let parts = code
            .split('"')
            .skip(1)
            .step_by(2)
            .flat_map(|literal| literal.split(['{', '}', '\n']));
        let literals = parts
            .map(str::trim)
            .filter(|part| part.starts_with(|c: char| c.is_alphabetic() || c == '/'));
        Self {
            prefix: format!("{module}::"),
            literals: literals.chain(PROVOKED).map(str::to_owned).collect(),
        }
    }

    /// Runs a suite. Returns its output, and its facts: the results, the totals and the trace.
    pub(crate) fn run(&self, command: &mut Command) -> (Ran, String) {
        let (ran, trace) = golden::traced(command.arg(JSON));
        let events = events(&ran);
        let [first, .., last] = &events[..] else {
            panic!("{}", ran.text())
        };
        let mut lines: Vec<String> = results(&ran)
            .iter()
            .map(|result| self.result(result))
            .collect();
        let totals = ["passed", "failed", "ignored", "flaky"]
            .map(|count| format!("{count}={}", last[count]));
        lines.push(format!(
            "suite {}: tests={} {}",
            string(&last["event"]),
            first["test_count"],
            totals.join(" ")
        ));
        lines.push(TRACE.to_owned());
        lines.extend(trace.lines().map(|line| self.trace_line(line)));
        (ran, lines.join("\n") + "\n")
    }

    /// One line with the verdict, and an indented line for each further fact.
    fn result(&self, result: &Value) -> String {
        let name = string(&result["name"]);
        let mut head = format!(
            "{} {name}: {}",
            string(&result["type"]),
            string(&result["verdict"])
        );
        if result["rounds"] != 1 {
            head += &format!(" round={}/{}", result["round"], result["rounds"]);
        }
        if result["attempt"] != 1 {
            head += &format!(" attempt={}", result["attempt"]);
        }
        if result["abandoned"] == true {
            head += " abandoned";
        }
        if let Some(command) = result["rerun"].as_str() {
            head += &format!(
                " rerun=[{}]",
                golden::without_runner(command).replace(name, "NAME")
            );
        }
        let mut lines = vec![head];
        lines.extend(self.fields(result, &["reason", "cause", "comments", "barriers"]));
        // The state of a node may still change while a test passes, and a concurrent test may use
        // the node.
        if result["event"] == "failed" {
            lines.extend(list(&result["nodes"]).iter().map(|node| self.node(node)));
        }
        lines.extend(list(&result["output"]).iter().map(|line| self.output(line)));
        for earlier in list(&result["earlier"]) {
            lines.push(format!(
                "earlier {} {}",
                string(&earlier["verdict"]),
                self.data(string(&earlier["cause"]), name)
            ));
            lines.extend(
                list(&earlier["output"])
                    .iter()
                    .map(|line| format!("  {}", self.output(line))),
            );
        }
        lines.join("\n  ")
    }

    /// The data in these fields, each of which is a text or a list of texts. Texts without data are
    /// left out.
    fn fields(&self, object: &Value, fields: &[&str]) -> Vec<String> {
        let of_field = |field: &&str| {
            let texts = list(&object[field])
                .iter()
                .chain([&object[field]])
                .filter_map(Value::as_str);
            let data = texts
                .map(|text| self.data(text, string(&object["name"])))
                .filter(|data| data != "{}");
            data.map(|data| format!("{field} {data}"))
                .collect::<Vec<_>>()
        };
        fields.iter().flat_map(of_field).collect()
    }

    fn node(&self, node: &Value) -> String {
        let state = string(&node["state"]);
        let mut parts = vec![
            "node".to_owned(),
            golden::without_names(string(&node["name"])),
        ];
        parts.extend(node["label"].as_str().map(str::to_owned));
        parts.extend((node["of_group"] == true).then(|| "of_group".to_owned()));
        parts.push(reasons(state).next().unwrap_or_else(|| state.to_owned()));
        parts.extend(
            (node["options"] != "{}").then(|| format!("options {}", string(&node["options"]))),
        );
        parts.extend(self.fields(node, &["barriers", "calls"]));
        parts.join(" ")
    }

    fn output(&self, line: &Value) -> String {
        let text = string(&line["text"]);
        let text = match text.strip_prefix("[peer] ") {
            Some(note) => format!("[peer] {}", self.data(note, "")),
            None => golden::with_source(text),
        };
        let escaped = |c: char| {
            if c.is_control() {
                c.escape_debug().to_string()
            } else {
                c.to_string()
            }
        };
        let text: String = text.chars().map(escaped).collect();
        format!(
            "output {} | {text}",
            golden::without_names(string(&line["node"]))
        )
    }

    /// The quoted texts in a trace are those of a `TestStatus`, which are prose.
    fn trace_line(&self, line: &str) -> String {
        let part = |(at, part): (usize, &str)| {
            if at % 2 == 1 {
                self.data(part, "")
            } else {
                part.to_owned()
            }
        };
        line.split('"').enumerate().map(part).collect()
    }

    /// The data in a text, sorted: source locations, the suite's own messages, names other than
    /// `subject`, time limits and exit reasons.
    pub(crate) fn data(&self, prose: &str, subject: &str) -> String {
        let prose = golden::without_names(&golden::without_frames(prose));
        let words = prose.split(|c: char| c.is_whitespace() || "`(),;".contains(c));
        let words = words.map(|word| word.trim_end_matches([':', '.']));
        let mut data: BTreeSet<String> = words
            .filter(|word| *word != subject && self.is_data(word))
            .map(golden::with_source)
            .collect();
        data.extend(reasons(&prose).chain(prose.contains("`node`").then(|| "node".to_owned())));
        // A single word counts only in backticks, since a sentence may have it by chance.
        let is_quoted = |text: &&String| {
            text.contains(' ') && mentions(&prose, text) || prose.contains(&format!("`{text}`"))
        };
        let quoted: Vec<&String> = self
            .literals
            .iter()
            .filter(is_quoted)
            .filter(|text| !self.is_data(text))
            .collect();
        let is_whole = |text: &str| {
            !quoted
                .iter()
                .any(|other| other.len() > text.len() && other.contains(text))
        };
        data.extend(
            quoted
                .iter()
                .filter(|text| is_whole(text))
                .map(|text| format!("'{text}'")),
        );
        format!("{{{}}}", Vec::from_iter(data).join(", "))
    }

    fn is_data(&self, word: &str) -> bool {
        // A measured time has a fraction.
        let is_limit = word
            .strip_suffix("ms")
            .or(word.strip_suffix('s'))
            .is_some_and(|it| it.parse::<u32>().is_ok());
        let is_name = [&*self.prefix, "suite_", "nodes[", "node#"]
            .iter()
            .any(|start| word.starts_with(start));
        is_limit || is_name || word.ends_with("_per_suite") || word.starts_with(golden::SUITES)
    }
}

fn reasons(prose: &str) -> impl Iterator<Item = String> {
    REASONS
        .into_iter()
        .filter(|reason| mentions(prose, &reason.to_string()))
        .map(|reason| format!("{reason:?}"))
}

#[test]
fn the_data_of_a_text_does_not_depend_on_its_wording() {
    let data = |text| Scenario::new("groups", "verdicts").data(text, "");
    let expected = "{'no quorum yet', 2s, nodes[1], verdicts::fails}";
    assert_eq!(
        data("`verdicts::fails` gave `nodes[1]` 2s, and took 2.1s: no quorum yet"),
        expected
    );
    assert_eq!(
        data("no quorum yet (nodes[1], 2s) in verdicts::fails."),
        expected
    );
}
