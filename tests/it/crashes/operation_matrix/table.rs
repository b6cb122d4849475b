//! Reads the book's table "What excuses a crash", and checks that it is complete.

use std::collections::BTreeSet;

use peer::prelude::*;
use support::dumps::{below, text};
use support::operation_matrix::{Context, OPERATIONS};
use support::root;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Passes,
    Warns,
    Fails,
}

impl Verdict {
    fn parse(word: &str) -> Self {
        match word {
            "passes" => Self::Passes,
            "warns" => Self::Warns,
            "fails" => Self::Fails,
            other => panic!("the table has the unknown verdict `{other}`"),
        }
    }
}

struct Row {
    methods: Vec<String>,
    in_body: Verdict,
    in_history: Verdict,
    under_nemesis: Verdict,
}

impl Row {
    fn parse(line: &str) -> Self {
        let cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
        // Every second part lies between backticks.
        let methods = cells[0].split('`').skip(1).step_by(2);
        Self {
            methods: methods.map(str::to_owned).collect(),
            in_body: Verdict::parse(cells[1]),
            in_history: Verdict::parse(cells[2]),
            under_nemesis: Verdict::parse(cells[3]),
        }
    }

    fn verdict(&self, context: Context) -> Verdict {
        match context {
            Context::Body => self.in_body,
            Context::History | Context::HistoryBesideNemesis => self.in_history,
            Context::Nemesis => self.under_nemesis,
        }
    }
}

pub(super) struct Table {
    rows: Vec<Row>,
}

impl Table {
    pub(super) fn read() -> Self {
        let page = text(root().join("docs/src/crashes.md"));
        let rows = page
            .lines()
            .skip_while(|line| !line.starts_with("| what the test did with the peer |"))
            .skip(2)
            .take_while(|line| line.starts_with('|'))
            .map(Row::parse)
            .collect();
        Self { rows }
    }

    /// The verdict on a test that has learned of the crash from `method`.
    pub(super) fn verdict_after(&self, method: &str, context: Context) -> Verdict {
        let names_method = |row: &&Row| row.methods.iter().any(|name| name == method);
        let Some(row) = self.rows.iter().find(names_method) else {
            panic!("no row of the table names `{method}`");
        };
        row.verdict(context)
    }

    /// The verdict on a test that has learned nothing, which is in the last row.
    pub(super) fn verdict_if_unnoticed(&self, context: Context) -> Verdict {
        self.rows.last().unwrap().verdict(context)
    }
}

/// Returns the public methods in the `impl Peer` blocks of a source file. It relies on the layout
/// of rustfmt.
fn public_methods_of_peer(source: &str) -> Vec<String> {
    let mut methods = Vec::new();
    let mut is_in_block = false;
    let mut previous_line = "";
    for line in source.lines() {
        let is_hidden = previous_line == "    #[doc(hidden)]";
        previous_line = line;

        if line.starts_with("impl") || line == "}" {
            let is_inherent = !line.contains(" for ");
            is_in_block = line == "impl Peer {" || (is_inherent && line.ends_with("::Peer {"));
        } else if is_in_block
            && !is_hidden
            && line.starts_with("    pub ")
            && let Some((_, signature)) = line.split_once("fn ")
        {
            let name = signature.split(['(', '<']).next().unwrap();
            methods.push(name.to_owned());
        }
    }
    methods
}

#[peer_test]
fn every_public_method_of_a_peer_has_a_row_and_an_operation() {
    let mut methods = BTreeSet::new();
    for file in below(&root().join("peer-runtime/src")) {
        methods.extend(public_methods_of_peer(&text(file)));
    }

    let rows = Table::read().rows;
    let in_book: BTreeSet<_> = rows.into_iter().flat_map(|row| row.methods).collect();
    assert_eq!(
        methods, in_book,
        "name each method in one row of docs/src/crashes.md"
    );

    let in_matrix: BTreeSet<_> = OPERATIONS.concat().into_iter().map(str::to_owned).collect();
    assert_eq!(
        methods, in_matrix,
        "add each method to `OPERATIONS` in tests/support/src/operation_matrix.rs"
    );
}
