//! The table of incidents in the book.

use std::collections::BTreeSet;

use support::{Ran, root, wording};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum IncidentVerdict {
    Passes,
    /// With the name of the kind.
    Warns(String),
    Fails,
}

fn page() -> String {
    std::fs::read_to_string(root().join("docs/src/crashes.md")).unwrap()
}

/// The verdict of the only row whose incident contains `words`.
pub(crate) fn verdict(words: &str) -> IncidentVerdict {
    let page = page();
    let table = page
        .lines()
        .skip_while(|line| !line.starts_with("| incident |"))
        .take_while(|it| it.starts_with('|'));
    let rows: Vec<Vec<_>> = table
        .map(|row| row.split('|').map(str::trim).collect())
        .collect();
    let [row] = &rows
        .iter()
        .filter(|row| row[1].contains(words))
        .collect::<Vec<_>>()[..]
    else {
        panic!("the table needs exactly one row with `{words}`")
    };
    match row[2] {
        "passes" => IncidentVerdict::Passes,
        "fails" => IncidentVerdict::Fails,
        "warns" => IncidentVerdict::Warns(row[3].trim_matches('`').to_owned()),
        other => panic!("the table has the unknown verdict `{other}`"),
    }
}

/// Returns what is wrong with a run that should have this verdict, and name the incident with
/// `evidence`.
pub(crate) fn mistake(
    ran: &Ran,
    expected: &IncidentVerdict,
    is_strict: bool,
    evidence: &str,
) -> Option<String> {
    let text = ran.text();
    let is_warning = |line: &&str| line.starts_with('`') || line.starts_with("warning");
    let warnings: Vec<_> = text
        .lines()
        .filter_map(|line| line.split_once("[peer] "))
        .map(|it| it.1)
        .filter(is_warning)
        .collect();
    let is_right = match (expected, ran.code) {
        (IncidentVerdict::Passes, Some(0)) => warnings.is_empty(),
        (IncidentVerdict::Warns(kind), Some(0)) => {
            !is_strict
                && warnings.iter().any(|line| {
                    line.contains(evidence) && line.contains(&format!("warning ({kind}): "))
                })
        }
        (IncidentVerdict::Warns(kind), Some(101)) => {
            is_strict && text.contains(evidence) && text.contains(&format!("\"{kind}\""))
        }
        (IncidentVerdict::Fails, Some(101)) => {
            let is_it = |line: &str| {
                line.contains(evidence)
                    && (line.contains(wording::WENT_DOWN) || line.contains(wording::FAILED_STOP))
            };
            // Only the hint of a forbidden warning names this type.
            text.lines().any(is_it) && !text.contains("peer::Warning")
        }
        _ => false,
    };
    (!is_right).then(|| {
        format!("expected {expected:?} with `{evidence}` (strict: {is_strict}), but got:\n{text}")
    })
}

/// The names of the kinds in the lines of a source file that lie between `start` and `end`.
fn names(file: &str, start: &str, end: &str) -> BTreeSet<String> {
    let source = std::fs::read_to_string(root().join(file)).unwrap();
    let lines = source
        .split_once(start)
        .unwrap()
        .1
        .split_once(end)
        .unwrap()
        .0
        .lines();
    let words = lines
        .filter(|line| !line.contains("///"))
        .flat_map(|line| line.split(|c: char| !c.is_alphabetic()));
    words
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect()
}

#[test]
fn the_book_and_the_attribute_know_every_kind_of_warning() {
    let kinds = names(
        "peer-runtime/src/verdicts/warning.rs",
        "pub enum Warning {",
        "}",
    );
    assert_eq!(
        names(
            "peer-macros/src/argument_values.rs",
            "const WARNINGS: [&str; ",
            ";"
        ),
        kinds
    );
    let page = page();
    let cells = page
        .lines()
        .filter_map(|row| row.strip_suffix("` |")?.rsplit_once(" | `"));
    let in_book: BTreeSet<_> = cells.map(|(_, kind)| kind.to_owned()).collect();
    assert_eq!(in_book, kinds);
}
