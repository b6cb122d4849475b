//! Compares the table of known variables with that of the book.

use std::collections::BTreeSet;

use peer_base::util::variables::KNOWN_VARIABLES;

use crate::source::{Source, Violations};

pub(crate) fn differences() -> Violations {
    let page = Source::read("docs/src/settings.md").expect("the book has the settings");
    let cells = page.text.lines().filter_map(|line| line.split('|').nth(1));
    let described: BTreeSet<_> = cells
        .flat_map(|cell| cell.split(['`', '=']))
        .filter(|it| it.starts_with("PEER_"))
        .collect();
    let mut violations = Violations::default();
    for name in
        described.symmetric_difference(&KNOWN_VARIABLES.iter().map(|known| known.name).collect())
    {
        let remedy = "list it both here and in crates/peer-base/src/util/variables.rs";
        violations.add(
            &page.path,
            1,
            format_args!("{name} is in only one table"),
            remedy,
        );
    }
    violations
}
