//! Reads a report as its user does: which node does it blame, and in which words?

/// Begins a first cause that blames no node.
const UNKNOWN: &str = "the cause is unknown; candidates:";
/// Begins a first cause that blames the test.
const WAITING: &str = "the test was still waiting ";
/// Follows a first cause, and begins weaker evidence.
const CANDIDATES: &str = "candidates:";
const FACTS: &str = "facts about the nodes:";

/// What a report blames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Culprit {
    /// The test itself, and no node.
    Test,
    /// The node with this number in its test, counted from 1.
    Node(u8),
    /// A node whose name has no number.
    Unnumbered,
    /// Nothing: the report lists only candidates, or a call timed out and the report has no first cause.
    Unknown,
}

/// The culprit of a report, and the block that blames it.
#[derive(Debug)]
pub(crate) struct Blame {
    pub(crate) culprit: Culprit,
    pub(crate) block: String,
}

impl Blame {
    /// Reads the output of a failed test.
    ///
    /// If the report has a first cause, that cause decides, without its candidates. Otherwise the report begins with
    /// the failure of the test, which blames a node if it is the error of a call, a start or a rank on that node.
    pub(crate) fn of(output: &str) -> Self {
        let lines: Vec<&str> = beginning(output).lines().collect();
        let is_failure = |line: &&str| line.starts_with("peer test `") || line.contains(" later, peer test `");
        let Some(at) = lines.iter().position(is_failure) else {
            return Self { culprit: Culprit::Unknown, block: String::new() };
        };
        let details = lines[at + 1..].iter().take_while(|line| line.starts_with("  "));
        let failure = std::iter::once(&lines[at]).chain(details).copied().collect::<Vec<_>>().join("\n");
        // libtest prints the test's own panic before the report.
        let is_cause = |line: &str| ["`", UNKNOWN, WAITING].iter().any(|start| line.starts_with(start));
        let cause = lines[..at]
            .iter()
            .skip_while(|line| !is_cause(line))
            .take_while(|line| ![CANDIDATES, FACTS].contains(line));
        let cause = cause.copied().collect::<Vec<_>>().join("\n");
        if let Some(name) = cause.strip_prefix('`') {
            Self { culprit: node(name), block: cause }
        } else if cause.starts_with(UNKNOWN) {
            Self { culprit: Culprit::Unknown, block: String::new() }
        } else if cause.starts_with(WAITING) {
            Self { culprit: Culprit::Test, block: format!("{cause}\n{failure}") }
        } else {
            Self { culprit: subject(&failure), block: failure }
        }
    }

    /// Lists how this differs from a report that blames `culprit` with all of `parts`.
    pub(crate) fn misses(&self, culprit: Culprit, parts: &[&str]) -> Vec<String> {
        let other = (self.culprit != culprit).then(|| format!("blames {:?} instead of {culprit:?}", self.culprit));
        let missing = parts.iter().filter(|part| !self.block.contains(**part));
        other.into_iter().chain(missing.map(|part| format!("does not say `{part}`"))).collect()
    }
}

/// The part of a report before its list of nodes.
pub(crate) fn beginning(output: &str) -> &str {
    let report = output.split_once(" stdout ----\n").map_or(output, |(_, report)| report);
    let is_list = |line: &str| {
        let head = line.trim_start_matches(|c: char| c.is_ascii_digit());
        head.len() < line.len() && (head.starts_with(" node:") || head.starts_with(" nodes:"))
    };
    &report[..report.split_inclusive('\n').take_while(|line| !is_list(line)).map(str::len).sum()]
}

/// What the failure of a test is about. Its first line names a rank, and its second line a call or a start.
fn subject(failure: &str) -> Culprit {
    let mut lines = failure.lines();
    let (head, error) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default().trim_start());
    if let Some((_, rank)) = head.split_once(" failed in rank ") {
        return rank.split_once('`').map_or(Culprit::Unknown, |(_, name)| node(name));
    }
    let Some((operation, what)) = error.split_once(" failed: ") else { return Culprit::Test };
    match operation.split_once(" on node `").or_else(|| operation.split_once("starting peer `")) {
        Some(_) if what.starts_with("no reply within ") => Culprit::Unknown,
        Some((_, name)) => node(name),
        None => Culprit::Test,
    }
}

/// The node whose label or name begins `text`. A name ends with the number of the node and the pid of its origin.
fn node(text: &str) -> Culprit {
    let name = text.split(['`', '@']).next().unwrap_or_default();
    if let Some((_, rank)) = name.strip_suffix(']').and_then(|label| label.split_once('[')) {
        return Culprit::Node(rank.parse::<u8>().unwrap() + 1);
    }
    name.rsplit('-').nth(1).and_then(|number| number.parse().ok()).map_or(Culprit::Unnumbered, Culprit::Node)
}

mod tests {
    use super::Culprit::{Node, Test, Unknown};
    use super::*;

    const DEADLOCK: &str = "`kv-a-2-70` has a deadlock: its threads wait for each other\n  at kv.rs:26:30\n";
    const SPINS: &str = "`kv-a-1-70` has a thread that spins, at log.rs:5:1\n";
    const TIME_OUT: &str = "peer test `a` failed at a.rs:3:5:
  call to `kv::deadlock` on node `kv-a-2-70@host` failed: no reply within 1s\n";
    const ASSERTION: &str = "peer test `a` panicked at a.rs:3:5:\n  a row is missing\n";

    fn blame(parts: &[&str]) -> Blame {
        let nodes = "\n2 nodes:\nkv-a-2-70@host (os pid 72): deadlock at kv.rs:26:30\n";
        Blame::of(&format!("---- a stdout ----\n{}{nodes}", parts.concat()))
    }

    fn is_caught(parts: &[&str]) -> bool {
        blame(parts).misses(Node(2), &["deadlock", "kv.rs:26:"]).is_empty()
    }

    #[test]
    fn a_first_cause_blames_its_node() {
        assert!(is_caught(&[DEADLOCK, TIME_OUT]));
        assert!(is_caught(&[DEADLOCK, "candidates:\n  ", SPINS, TIME_OUT]));
        assert!(is_caught(&["\nthread 'a' panicked at a.rs:3:5:\nno row\n", DEADLOCK, "0.050s later, ", ASSERTION]));
    }

    #[test]
    fn a_candidate_is_not_blamed() {
        let wrong = [SPINS, "candidates:\n  ", DEADLOCK, TIME_OUT];
        assert_eq!((blame(&wrong).culprit, is_caught(&wrong)), (Node(1), false));
        let unknown = [UNKNOWN, "\n  ", DEADLOCK, TIME_OUT];
        assert_eq!((blame(&unknown).culprit, is_caught(&unknown)), (Unknown, false));
    }

    #[test]
    fn the_cause_and_the_line_must_be_in_the_block_that_blames() {
        let other = "`kv-a-2-70` has a thread that spins, at log.rs:5:1\n";
        let blame = blame(&[other, "candidates:\n  ", DEADLOCK, TIME_OUT]);
        let misses = blame.misses(Node(2), &["deadlock", "kv.rs:26:"]);
        assert_eq!(misses, ["does not say `deadlock`", "does not say `kv.rs:26:`"]);
    }

    #[test]
    fn without_a_first_cause_an_error_of_a_node_blames_it() {
        let failed = |error: &str| blame(&["peer test `a` failed at a.rs:3:5:\n  ", error, "\n"]).culprit;
        assert_eq!(failed("call to `f` on node `kv-a-1-70@my-2-host` failed: `kv-a-2-70` is down"), Node(1));
        assert_eq!(failed("starting peer `kv-2-a-1-70@host` failed: exit status 78"), Node(1));
        assert_eq!(failed("`eventually` at a.rs:3:5 failed: call to `f` on node `kv-a-2-70@host` failed: no"), Test);
        assert_eq!(blame(&[TIME_OUT]).culprit, Unknown);
    }

    #[test]
    fn the_test_is_blamed_only_if_no_node_is() {
        let is_caught = |parts: &[&str]| blame(parts).misses(Test, &["a row is missing", "a.rs:3:"]).is_empty();
        assert!(is_caught(&[ASSERTION]));
        assert!(is_caught(&["the test was still waiting at a.rs:2:1\n", ASSERTION]));
        assert!(!is_caught(&[SPINS, ASSERTION]));
        assert!(!is_caught(&["thread 'a' panicked at a.rs:3:5:\na row is missing\n"]));
    }
}
