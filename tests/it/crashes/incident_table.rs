//! Reads the book's table "What fails and what warns", and compares runs with its verdicts.

use std::collections::BTreeSet;

use peer::prelude::*;
use support::dumps::text;
use support::warnings::warnings;
use support::{Ran, root, wording};

const PAGE: &str = "docs/src/crashes.md";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Passes,
    /// With the name of the kind of warning.
    Warns(String),
    Fails,
}

impl Verdict {
    /// The verdict of the only row whose incident contains `words`.
    pub(super) fn of_row(words: &str) -> Self {
        let page = text(root().join(PAGE));
        let rows: Vec<Vec<&str>> = page
            .lines()
            .skip_while(|line| !line.starts_with("| incident |"))
            .take_while(|line| line.starts_with('|'))
            .map(|line| line.split('|').skip(1).map(str::trim).collect::<Vec<_>>())
            .filter(|cells| cells[0].contains(words))
            .collect();
        let [cells] = rows.as_slice() else {
            panic!("the table needs exactly one row with `{words}`");
        };

        match cells[1] {
            "passes" => Self::Passes,
            "warns" => Self::warns(cells[2].trim_matches('`')),
            "fails" => Self::Fails,
            other => panic!("the table has the unknown verdict `{other}`"),
        }
    }

    pub(super) fn warns(kind: &str) -> Self {
        Self::Warns(kind.to_owned())
    }
}

/// Whether a subject runs in strict mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Lenient,
    Strict,
}

impl Mode {
    /// The value of `PEER_STRICT`.
    pub(super) fn setting(self) -> &'static str {
        match self {
            Self::Lenient => "0",
            Self::Strict => "1",
        }
    }
}

/// Returns what is wrong with a run that should have the `expected` verdict, and name the incident
/// with `evidence`.
pub(super) fn find_mistake(
    ran: &Ran,
    expected: &Verdict,
    mode: Mode,
    evidence: &str,
) -> Option<String> {
    let text = ran.text();
    let has_passed = ran.code == Some(0);
    let has_failed = ran.code == Some(101);
    let is_right = match (expected, mode) {
        (Verdict::Passes, _) => has_passed && warnings(&text).is_empty(),
        (Verdict::Warns(kind), Mode::Lenient) => has_passed && has_warning(&text, kind, evidence),
        (Verdict::Warns(kind), Mode::Strict) => {
            // The hint names the kind in quotes, as `allow` takes it.
            has_failed && text.contains(evidence) && text.contains(&format!("\"{kind}\""))
        }
        (Verdict::Fails, _) => has_failed && reports_crash(&text, evidence),
    };
    (!is_right)
        .then(|| format!("expected {expected:?} with `{evidence}` ({mode:?}), but got:\n{text}"))
}

fn has_warning(output: &str, kind: &str, evidence: &str) -> bool {
    let label = format!("warning ({kind}): ");
    warnings(output)
        .iter()
        .any(|warning| warning.contains(&label) && warning.contains(evidence))
}

/// Whether the failure is a crash with `evidence`, and not a warning that strict mode forbids.
fn reports_crash(output: &str, evidence: &str) -> bool {
    let names_crash = output
        .lines()
        .filter(|line| line.contains(evidence))
        .any(|line| line.contains(wording::WENT_DOWN) || line.contains(wording::FAILED_STOP));
    // Only the hint about a forbidden warning names this type.
    names_crash && !output.contains("peer::Warning")
}

/// The lower-case words of the code between `start` and `end` in a source file.
fn words_between(file: &str, start: &str, end: &str) -> BTreeSet<String> {
    let source = text(root().join(file));
    let (_, after_start) = source.split_once(start).unwrap();
    let (code, _) = after_start.split_once(end).unwrap();
    code.lines()
        .filter(|line| !line.contains("///"))
        .flat_map(|line| line.split(|c: char| !c.is_alphabetic()))
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect()
}

#[peer_test]
fn the_book_and_the_attribute_know_every_kind_of_warning() {
    let kinds = words_between(
        "peer-runtime/src/verdicts/warning.rs",
        "pub enum Warning {",
        "}",
    );

    let in_attribute = words_between(
        "peer-macros/src/argument_values.rs",
        "const WARNINGS: [&str; ",
        ";",
    );
    assert_eq!(in_attribute, kinds);

    // The tables have the kind in their last column.
    let in_book: BTreeSet<_> = text(root().join(PAGE))
        .lines()
        .filter_map(|row| row.strip_suffix("` |")?.rsplit_once(" | `"))
        .map(|(_, kind)| kind.to_owned())
        .collect();
    assert_eq!(in_book, kinds);
}
