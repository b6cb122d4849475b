//! What each node has answered during an `agree`, for the error of that wait.
//!
//! The last answers alone can mislead. If the function takes an event, each node answers with it in
//! a different round, and `None` afterwards. So the log also keeps an earlier answer of each node.

use std::fmt;

pub(super) struct AnswerLog(Vec<NodeAnswers>);

#[derive(Default)]
struct NodeAnswers {
    name: String,
    /// A text such as "answered 7".
    last: Option<String>,
    /// The last answer that differs from `last`.
    earlier: Option<String>,
    /// Whether the node has yet to answer in the current round.
    is_waiting: bool,
}

impl AnswerLog {
    pub(super) fn new<'a>(names: impl Iterator<Item = &'a str>) -> Self {
        let node = |name: &str| NodeAnswers {
            name: name.to_owned(),
            ..NodeAnswers::default()
        };
        Self(names.map(node).collect())
    }

    pub(super) fn begin_round(&mut self) {
        for node in &mut self.0 {
            node.is_waiting = true;
        }
    }

    pub(super) fn record(&mut self, index: usize, answer: String) {
        let node = &mut self.0[index];
        node.is_waiting = false;
        if node.last.as_ref() != Some(&answer) {
            node.earlier = node.last.replace(answer);
        }
    }

    /// Whether the current round lacks an answer.
    pub(super) fn is_waiting(&self) -> bool {
        self.0.iter().any(|node| node.is_waiting)
    }
}

impl fmt::Display for AnswerLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes: Vec<_> = self.0.iter().map(NodeAnswers::to_string).collect();
        f.write_str(&nodes.join(", "))
    }
}

impl fmt::Display for NodeAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (now, before) = match &self.last {
            Some(last) if !self.is_waiting => (last.as_str(), &self.earlier),
            _ => ("had not answered", &self.last),
        };

        write!(f, "`{}` {now}", self.name)?;
        if let Some(before) = before {
            write!(f, " (earlier it {before})")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_shows_its_last_answer_and_the_one_that_differed() {
        let mut log = AnswerLog::new(["a", "b", "c"].into_iter());
        for answer in ["None", "Some(1)", "None", "None"] {
            log.begin_round();
            log.record(0, format!("answered {answer}"));
            log.record(1, "answered 7".to_owned());
        }
        assert_eq!(
            log.to_string(),
            "`a` answered None (earlier it answered Some(1)), `b` answered 7, `c` had not answered"
        );

        log.begin_round();
        assert!(
            log.to_string()
                .contains("`b` had not answered (earlier it answered 7)")
        );
    }
}
