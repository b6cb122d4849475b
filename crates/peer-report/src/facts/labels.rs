//! Replaces node names with labels in the messages that a report quotes. A label is the name that
//! the test's source code uses for a node, such as `nodes[0]`.
//!
//! ```text
//! call to `get` on node `kv-2-4711@localhost` failed      the message
//! call to `get` on node `nodes[1]` failed                 the report
//! ```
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

use peer_base::diag::node_id::NodeId;
use serde::Serialize;

/// The names and labels of a test's nodes.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Labels(Vec<NodeId>);

/// A peer that may still need a label.
#[derive(Clone, Copy)]
pub(crate) struct NicknamedPeer<'a> {
    pub(crate) id: &'a NodeId,
    /// Several peers may have the same nickname.
    pub(crate) nickname: &'a str,
}

impl Labels {
    pub fn new(nodes: Vec<NodeId>) -> Self {
        Self(nodes)
    }

    /// Adds these peers, and derives a label from the nickname of each that needs one. A peer may
    /// be listed more than once.
    pub(crate) fn add_peers(&mut self, peers: &[NicknamedPeer<'_>]) {
        let mut distinct_peers: Vec<NicknamedPeer<'_>> = Vec::new();
        for &peer in peers {
            if distinct_peers
                .iter()
                .all(|other| other.id.name != peer.id.name)
            {
                distinct_peers.push(peer);
            }
        }

        for (index, peer) in distinct_peers.iter().enumerate() {
            let mut id = peer.id.clone();
            let has_chosen_name = *id.name == *peer.nickname;
            if id.label.is_none() && !has_chosen_name {
                id.label = Some(label_from_nickname(&distinct_peers, index).into());
            }

            self.0.retain(|known| known.name != id.name);
            self.0.push(id);
        }
    }

    /// Returns the label of the node that has this name in its scope.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|id| *id.name == *name)?.label.as_deref()
    }

    /// Replaces each node name with its label, if the name is the entire text between two
    /// backquotes.
    pub fn replace_names(&self, text: &str) -> String {
        let mut parts: Vec<&str> = text.split('`').collect();

        // The first and the last part have a backquote on only one side.
        if let [_, quoted_parts @ .., _] = &mut parts[..] {
            for part in quoted_parts {
                if let Some(label) = self.label_for_word(part) {
                    *part = label;
                }
            }
        }
        parts.join("`")
    }

    /// The label of the node that `word` names, if `word` unambiguously refers to a node.
    fn label_for_word(&self, word: &str) -> Option<&str> {
        let Some((name, host)) = word.split_once('@') else {
            // `word` has no `@host` part, so replace it only if it is a generated name. A name that
            // the test chose, such as `db`, could also be the name of a function or a barrier.
            if !is_generated_name(word) {
                return None;
            }
            return self.get(word);
        };

        if let Some(label) = self.get(word) {
            return Some(label);
        }

        // A scope lists a name with its host only if another host has a node of the same name.
        let is_on_two_hosts = self.0.iter().any(|id| {
            id.name
                .split_once('@')
                .is_some_and(|(other_name, _)| other_name == name)
        });
        // The text between two backquotes can also be prose that happens to contain an `@`.
        let is_sentence = host.contains(char::is_whitespace);
        if is_on_two_hosts || is_sentence {
            return None;
        }
        self.get(name)
    }
}

/// Returns the nickname of the peer at `index`. Appends a number if other peers without a label
/// have the same nickname.
fn label_from_nickname(peers: &[NicknamedPeer<'_>], index: usize) -> String {
    let nickname = peers[index].nickname;
    let count_namesakes = |peers: &[NicknamedPeer<'_>]| {
        peers
            .iter()
            .filter(|peer| peer.id.label.is_none() && peer.nickname == nickname)
            .count()
    };

    if count_namesakes(peers) == 1 {
        return nickname.to_owned();
    }
    let number = count_namesakes(&peers[..=index]);
    format!("{nickname}#{number}")
}

/// Whether `name` ends with two numbers, as a generated name such as `kv-2-4711` does.
fn is_generated_name(name: &str) -> bool {
    let trailing_numbers = name
        .rsplit('-')
        .take_while(|part| part.parse::<u32>().is_ok());
    trailing_numbers.count() >= 2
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
            labels.replace_names("call to `db` on node `db@h` failed"),
            "call to `db` on node `nodes[0]` failed"
        );
        assert_eq!(
            labels.replace_names(&format!("` `{generated}`, `{generated}@h`")),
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
            assert_eq!(labels.replace_names(kept), kept);
        }
    }

    #[test]
    fn a_name_that_two_hosts_have_is_not_guessed() {
        assert_eq!(
            labels(&["db", "db@b"]).replace_names("`db@b`, `db@10.0.0.2`"),
            "`nodes[1]`, `db@10.0.0.2`"
        );
    }

    #[test]
    fn only_equal_nicknames_are_numbered() {
        let mut labels = labels(&["t-1-7"]);
        let names = ["t-1-7", "t-2-7", "t-3-7", "t-4-7", "t-2-7", "db"];
        let mut ids = names.map(NodeId::named);
        ids[0] = labels.0[0].clone();
        let peers: Vec<_> = ids
            .iter()
            .zip(["api", "api", "redis", "redis", "api", "db"])
            .map(|(id, nickname)| NicknamedPeer { id, nickname })
            .collect();
        labels.add_peers(&peers);

        let shown = names.map(|name| labels.replace_names(&format!("`{name}`")).replace('`', ""));
        assert_eq!(
            shown,
            ["nodes[0]", "api", "redis#1", "redis#2", "api", "db"]
        );
    }
}
