//! Replaces node names with labels in the messages that a report quotes. A label is the name that
//! the test's source code uses for a node, such as `nodes[0]`.
//!
//! Names are replaced when the report is written, not when an error is created. There are two
//! reasons. First, user code may match on the text of an error, so the error must keep the node
//! name. Second, an error can reach a report embedded in other text: through `unwrap`, inside
//! another error, or from another node.
//!
//! A label has the name of the test's parameter, so it is `cluster[1]` for `cluster: Nodes`. Its
//! index is the rank, also in an `everywhere` test, and a restart keeps it.
//!
//! Any other peer gets its label from its nickname when the test has ended. Equal nicknames are
//! numbered in the order of the peers, as in `redis-server#2`. A name that the test has chosen
//! needs no label.
//!
//! Live output has both the label and the name, since concurrent tests have equal labels. The
//! faults and frames of a network have a label such as `nodes[1]`, or else a host name such as
//! `n2`.
//!
//! `Peer::name`, host names, directories and schedules have no labels. The lines about the crashes
//! and leaks of a test that passes have names.

use serde::Serialize;

use peer_base::diag::node_id::NodeId;

/// The names and labels of a test's nodes.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Labels(Vec<NodeId>);

impl Labels {
    pub fn new(nodes: Vec<NodeId>) -> Self {
        Self(nodes)
    }

    /// Adds a label for each of these peers, which come with their nicknames.
    pub fn complete(&mut self, peers: &[(&NodeId, &str)]) {
        let mut distinct: Vec<(&NodeId, &str)> = Vec::new();
        for &(id, nickname) in peers {
            distinct.extend(
                distinct
                    .iter()
                    .all(|(other, _)| other.name != id.name)
                    .then_some((id, nickname)),
            );
        }
        for (at, &(id, nickname)) in distinct.iter().enumerate() {
            let equal = |all: &[(&NodeId, &str)]| {
                all.iter()
                    .filter(|it| it.0.label.is_none() && it.1 == nickname)
                    .count()
            };
            let label = match equal(&distinct) {
                _ if id.label.is_some() || *id.name == *nickname => id.label.clone(),
                1 => Some(nickname.into()),
                _ => Some(format!("{nickname}#{}", equal(&distinct[..=at])).into()),
            };
            self.0.retain(|known| known.name != id.name);
            self.0.push(NodeId {
                label,
                ..id.clone()
            });
        }
    }

    /// Returns the label of the node that has this name in its scope.
    pub fn of(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|id| *id.name == *name)?.label.as_deref()
    }

    /// Replaces each node name with its label, if the name is the entire text between two
    /// backquotes.
    pub fn apply(&self, text: &str) -> String {
        let parts: Vec<&str> = text.split('`').collect();
        let is_quoted = |at| at > 0 && at + 1 < parts.len();
        let shown = parts
            .iter()
            .enumerate()
            .map(|(at, part)| self.meant(part).filter(|_| is_quoted(at)).unwrap_or(part));
        shown.collect::<Vec<_>>().join("`")
    }

    /// The label of the node that `word` names, if `word` unambiguously refers to a node.
    fn meant(&self, word: &str) -> Option<&str> {
        let Some((name, host)) = word.split_once('@') else {
            // `word` has no `@host` part, so replace it only if it is a generated name. A name that
            // the test chose, such as `db`, could also be the name of a function or a barrier.
            let is_generated = word
                .rsplit('-')
                .take_while(|part| part.parse::<u32>().is_ok())
                .count()
                >= 2;
            return self.of(word).filter(|_| is_generated);
        };
        let is_on_two_hosts = self.0.iter().any(|id| {
            id.name
                .split_once('@')
                .is_some_and(|(other, _)| other == name)
        });
        self.of(word).or_else(|| {
            self.of(name)
                .filter(|_| !is_on_two_hosts && !host.contains(char::is_whitespace))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(names: &[&str]) -> Labels {
        let id = |(rank, name)| NodeId {
            label: Some(format!("nodes[{rank}]").into()),
            ..NodeId::named(name)
        };
        Labels::new(names.iter().copied().enumerate().map(id).collect())
    }

    #[test]
    fn only_a_quoted_name_of_a_node_is_replaced() {
        let generated = format!("kv-2-{}", std::process::id());
        let labels = labels(&["db", &generated]);
        assert_eq!(
            labels.apply("call to `db` on node `db@h` failed"),
            "call to `db` on node `nodes[0]` failed"
        );
        assert_eq!(
            labels.apply(&format!("` `{generated}`, `{generated}@h`")),
            "` `nodes[1]`, `nodes[1]`"
        );
        for kept in [
            "left: \"db@h\"",
            "db@h`",
            "`db@h",
            "`db@h is down`",
            "`dbs@h`",
            "",
        ] {
            assert_eq!(labels.apply(kept), kept);
        }
    }

    #[test]
    fn a_name_that_two_hosts_have_is_not_guessed() {
        assert_eq!(
            labels(&["db", "db@b"]).apply("`db@b`, `db@10.0.0.2`"),
            "`nodes[1]`, `db@10.0.0.2`"
        );
    }

    #[test]
    fn only_equal_nicknames_are_numbered() {
        let mut labels = labels(&["t-1-7"]);
        let names = ["t-1-7", "t-2-7", "t-3-7", "t-4-7", "t-2-7", "db"];
        let mut ids = names.map(NodeId::named);
        ids[0] = labels.0[0].clone();
        labels.complete(&Vec::from_iter(
            ids.iter()
                .zip(["api", "api", "redis", "redis", "api", "db"]),
        ));
        let shown = names.map(|name| labels.apply(&format!("`{name}`")).replace('`', ""));
        assert_eq!(
            shown,
            ["nodes[0]", "api", "redis#1", "redis#2", "api", "db"]
        );
    }
}
