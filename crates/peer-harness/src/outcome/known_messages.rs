//! The record of the warnings and errors that peers have logged in passing tests. A report marks
//! these *known* messages, and lists them last. Nothing else reads the record.
//!
//! `table` stores the shapes of the messages. This module decides whose output counts.

mod table;

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Once;

use peer_base::util::io_thread;
use peer_report::cause::node_facts::{LogFacts, contains_mark};
use peer_report::foreign::log_shapes::{self, MessageShape};
use peer_runtime::output::crashes;
use peer_runtime::scope::Scope;

use self::table::ShapeTable;
use super::node_statuses;
use super::peer_snapshots::PeerSnapshots;
use crate::context::{runner, target_paths};
use crate::variable_check;

/// The variable that names another directory for the record, or turns it off.
const VARIABLE: &str = "PEER_KNOWN_MESSAGES";
const FILE_NAME: &str = "peer-known-messages";

/// How much of the newest output of a scope is searched for messages.
pub(crate) const TAIL_BYTES: usize = 32 << 10;
/// How many of the newest lines, of all peers together, are searched for exceptions.
const EXCEPTION_LINES: usize = 200;
/// The most exceptions of one peer that are recorded.
const MAX_EXCEPTIONS: usize = 8;

/// Lets this process say only once that the file is no record.
static REFUSAL_NOTE: Once = Once::new();

/// The end of what each peer of a test has printed.
#[derive(Default)]
pub(crate) struct OutputTails {
    own: Vec<String>,
    of_groups: Vec<String>,
}

impl OutputTails {
    /// Call this before the peers are stopped. An error that they log then, such as that of a lost
    /// database, would be no harmless one during a test.
    pub(crate) fn read(scope: &Scope, peers: &PeerSnapshots) -> Self {
        if !peers.has_any() || !target_paths::is_enabled(VARIABLE) {
            return Self::default();
        }
        // A peer may have logged its refusal of the test's last request just now.
        io_thread::handle().block_on(io_thread::run(io_thread::read_pending_input()));

        let tails = |of: &Scope| of.output_tails(scope.started_at(), TAIL_BYTES);
        Self {
            own: tails(scope),
            of_groups: scope.enclosing_scopes().iter().flat_map(tails).collect(),
        }
    }

    /// Finds the messages of the test in `scope`. `of_fixtures` is what its shared servers have
    /// printed meanwhile.
    pub(crate) fn into_shapes(self, scope: &Scope, of_fixtures: Vec<String>) -> LoggedShapes {
        let mut tails = self.own;
        let has_shared_output = !self.of_groups.is_empty() || !of_fixtures.is_empty();
        if has_shared_output && target_paths::is_enabled(VARIABLE) {
            // The message of a failing test that runs at the same time must not become known.
            let has_company = node_statuses::has_company(scope);
            if !has_company {
                tails.extend(self.of_groups);
            }
            if has_company || runner::is_nextest() {
                let claims = scope.shared_servers().output_claims;
                tails.extend(of_fixtures.iter().map(|it| claimed_lines(it, &claims)));
            } else {
                tails.extend(of_fixtures);
            }
        }
        LoggedShapes::of_tails(&tails)
    }
}

/// The shapes of the messages of a test, which are recorded if it turns out to have passed.
#[derive(Default)]
pub(crate) struct LoggedShapes(BTreeSet<MessageShape>);

impl LoggedShapes {
    pub(crate) const NONE: Self = Self(BTreeSet::new());

    fn of_tails(tails: &[String]) -> Self {
        let mut shapes = log_shapes::find_in_newest_lines(newest_lines_in_turns(tails));
        for tail in tails {
            let exceptions =
                crashes::exceptions_in_text(last_lines(tail, EXCEPTION_LINES / tails.len()));
            let newest = exceptions.iter().rev().take(MAX_EXCEPTIONS);
            shapes.extend(newest.map(|line| MessageShape::from_exception(line)));
        }
        Self(shapes)
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Adds the shapes to the record. Errors of the file system are ignored, because they change
    /// only the order in which a later report lists its messages.
    pub(crate) fn record(self) {
        if self.0.is_empty() {
            return;
        }
        let Some(path) = path() else {
            return;
        };
        match ShapeTable::create(&path) {
            Ok(table) => {
                let _ = self.0.into_iter().try_for_each(|shape| table.insert(shape));
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                REFUSAL_NOTE.call_once(|| {
                    variable_check::print_once_per_run(format!(
                        "`peer` does not recognize the file `{}`, and records no known messages \
                         until you delete it",
                        path.display()
                    ));
                });
            }
            Err(_) => {}
        }
    }
}

/// Marks the known ones among the messages of a failed test.
pub(super) fn mark(facts: &mut LogFacts) {
    if let Some(Ok(table)) = path().map(|path| ShapeTable::open(&path)) {
        facts.mark_known(|shape| table.contains(shape));
    }
}

fn path() -> Option<PathBuf> {
    if !target_paths::is_enabled(VARIABLE) {
        return None;
    }
    Some(target_paths::resolve(VARIABLE, "")?.join(FILE_NAME))
}

fn last_lines(tail: &str, count: usize) -> &str {
    let line_break = tail.rmatch_indices('\n').nth(count);
    line_break.map_or(tail, |(position, _)| &tail[position + 1..])
}

/// Returns the lines of `tail` that contain one of the `claims` of a test.
fn claimed_lines(tail: &str, claims: &[String]) -> String {
    let lines = tail.split_inclusive('\n');
    let is_claimed = |line: &&str| claims.iter().any(|claim| contains_mark(line, claim));
    lines.filter(is_claimed).collect()
}

/// Iterates over the last line of each tail, then over the lines before those, and so on. So a peer
/// that prints much does not use up the work that is allowed for all.
fn newest_lines_in_turns(tails: &[String]) -> impl Iterator<Item = &str> {
    let mut queue: VecDeque<_> = tails.iter().map(|tail| tail.lines()).collect();
    std::iter::from_fn(move || {
        while let Some(mut lines) = queue.pop_front() {
            if let Some(line) = lines.next_back() {
                queue.push_back(lines);
                return Some(line);
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noisy_peer_does_not_displace_a_quiet_one() {
        let quiet = "WARN no TLS\nINFO ready\n".to_owned();
        let noisy = "INFO tick\n".repeat(10_000);
        let shapes = LoggedShapes::of_tails(&[noisy, quiet.clone()]);
        assert_eq!(shapes.0.len(), 1);
        assert_eq!(shapes.0, LoggedShapes::of_tails(&[quiet]).0);
    }

    #[test]
    fn a_test_claims_only_its_own_database() {
        let tail = "me@orders_1 ERROR: mine\nme@orders_12 ERROR: theirs\nLOG: nobody's\n";
        let claimed = claimed_lines(tail, &["orders_1".to_owned()]);
        assert_eq!(claimed, "me@orders_1 ERROR: mine\n");
    }
}
