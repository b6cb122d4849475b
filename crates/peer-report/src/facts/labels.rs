//! Replaces node names with labels in the messages that a report quotes. A label is the name that the test's source
//! code uses for a node, such as `nodes[0]`.
//!
//! Names are replaced when the report is written, not when an error is created. There are two reasons. First, user code
//! may match on the text of an error, so the error must keep the node name. Second, an error can reach a report
//! embedded in other text: through `unwrap`, inside another error, or from another node.
//!
//! A label has the name of the test's parameter, so it is `cluster[1]` for `cluster: Nodes`. Its index is the rank,
//! also in an `everywhere` test, and a restart keeps it.
//!
//! | where | a node of `#[peer_test(nodes = N)]` | any other peer, also one of a group |
//! |---|---|---|
//! | errors, barriers and comments in a report | `nodes[1]` | its name |
//! | the column of the output, the lanes of the page | `nodes[1]` | the part of its name that differs, such as `elects-3` |
//! | faults and frames of a network | `nodes[1]` | its host name, such as `n2` |
//! | `--nocapture` | the label and the name, since concurrent tests have equal labels | its name |
//!
//! `Peer::name`, host names, directories and schedules have no labels. The lines about the crashes and leaks of a test
//! that passes have names.

use serde::Serialize;

use peer_base::diag::node_id::NodeId;

/// The names and labels of a test's nodes.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Labels(Vec<NodeId>);

impl Labels {
    pub fn new(nodes: Vec<NodeId>) -> Self {
        Self(nodes)
    }

    /// Returns the label of the node that has this name in its scope.
    pub fn of(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|id| *id.name == *name)?.label.as_deref()
    }

    /// Replaces each node name with its label, if the name is the entire text between two backquotes.
    pub fn apply(&self, text: &str) -> String {
        let parts: Vec<&str> = text.split('`').collect();
        let is_quoted = |at| at > 0 && at + 1 < parts.len();
        let shown =
            parts.iter().enumerate().map(|(at, part)| self.meant(part).filter(|_| is_quoted(at)).unwrap_or(part));
        shown.collect::<Vec<_>>().join("`")
    }

    /// The label of the node that `word` names, if `word` unambiguously refers to a node.
    fn meant(&self, word: &str) -> Option<&str> {
        let Some((name, host)) = word.split_once('@') else {
            // `word` has no `@host` part, so replace it only if it is a generated name. A name that the test chose,
            // such as `db`, could also be the name of a function or a barrier.
            let is_generated = word.rsplit_once('-').is_some_and(|(_, last)| last.parse() == Ok(std::process::id()));
            return self.of(word).filter(|_| is_generated);
        };
        let is_on_two_hosts = self.0.iter().any(|id| id.name.split_once('@').is_some_and(|(other, _)| other == name));
        self.of(word).or_else(|| self.of(name).filter(|_| !is_on_two_hosts && !host.contains(char::is_whitespace)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(names: &[&str]) -> Labels {
        let id = |(rank, name)| NodeId { label: Some(format!("nodes[{rank}]").into()), ..NodeId::named(name) };
        Labels::new(names.iter().copied().enumerate().map(id).collect())
    }

    #[test]
    fn only_a_quoted_name_of_a_node_is_replaced() {
        let generated = format!("kv-2-{}", std::process::id());
        let labels = labels(&["db", &generated]);
        assert_eq!(labels.apply("call to `db` on node `db@h` failed"), "call to `db` on node `nodes[0]` failed");
        assert_eq!(labels.apply(&format!("` `{generated}`, `{generated}@h`")), "` `nodes[1]`, `nodes[1]`");
        for kept in ["left: \"db@h\"", "db@h`", "`db@h", "`db@h is down`", "`dbs@h`", ""] {
            assert_eq!(labels.apply(kept), kept);
        }
    }

    #[test]
    fn a_name_that_two_hosts_have_is_not_guessed() {
        assert_eq!(labels(&["db", "db@b"]).apply("`db@b`, `db@10.0.0.2`"), "`nodes[1]`, `db@10.0.0.2`");
    }
}
