//! The table of verdicts in the book, and its completeness.

use std::collections::BTreeSet;
use std::path::Path;

use peer::prelude::*;
use support::root;

use crate::operations::OPERATIONS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OperationVerdict {
    Passes,
    PassesWithLine,
    Fails,
}

/// The methods that a row names, and its verdicts: in the body, in a history, and for a node of the
/// nemesis.
pub(crate) struct Row {
    pub(crate) methods: Vec<String>,
    pub(crate) verdicts: Vec<OperationVerdict>,
}

/// The last row is for a test that learned nothing.
pub(crate) fn table() -> Vec<Row> {
    let page = std::fs::read_to_string(root().join("docs/src/crashes.md")).unwrap();
    let lines = page
        .lines()
        .skip_while(|line| !line.starts_with("| what the test did with the peer |"))
        .skip(2);
    let row = |line: &str| {
        let mut cells = line.trim_matches('|').split('|').map(str::trim);
        let methods = cells
            .next()
            .unwrap()
            .split('`')
            .skip(1)
            .step_by(2)
            .map(str::to_owned)
            .collect();
        let verdict = |cell| match cell {
            "passes" => OperationVerdict::Passes,
            "warns" => OperationVerdict::PassesWithLine,
            "fails" => OperationVerdict::Fails,
            other => panic!("the table has the unknown verdict `{other}`"),
        };
        Row {
            methods,
            verdicts: cells.map(verdict).collect(),
        }
    };
    lines
        .take_while(|line| line.starts_with('|'))
        .map(row)
        .collect()
}

/// Collects the public methods in the `impl Peer` blocks below `folder`. It relies on the layout of
/// rustfmt.
fn collect_methods(folder: &Path, methods: &mut BTreeSet<String>) {
    for path in std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        if path.is_dir() {
            collect_methods(&path, methods);
            continue;
        }
        let (mut is_in_block, mut is_hidden) = (false, false);
        for line in std::fs::read_to_string(&path).unwrap().lines() {
            let is_hidden = std::mem::replace(&mut is_hidden, line == "    #[doc(hidden)]");
            if line.starts_with("impl") || line == "}" {
                is_in_block =
                    line == "impl Peer {" || !line.contains(" for ") && line.ends_with("::Peer {");
            } else if is_in_block
                && !is_hidden
                && line.starts_with("    pub ")
                && let Some((_, signature)) = line.split_once("fn ")
            {
                methods.extend(signature.split(['(', '<']).next().map(str::to_owned));
            }
        }
    }
}

#[peer_test]
async fn every_public_method_of_a_peer_has_a_row_and_an_operation() {
    let mut methods = BTreeSet::new();
    collect_methods(&root().join("peer-runtime/src"), &mut methods);
    let in_book: BTreeSet<String> = table().into_iter().flat_map(|row| row.methods).collect();
    assert_eq!(
        methods, in_book,
        "name each method in one row of docs/src/crashes.md"
    );
    let in_matrix: BTreeSet<String> = OPERATIONS.concat().into_iter().map(str::to_owned).collect();
    assert_eq!(
        methods, in_matrix,
        "add each method to tests/verdicts/operations.rs"
    );
}
