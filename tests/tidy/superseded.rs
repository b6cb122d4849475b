//! Checks that the texts from which newcomers copy show only the recommended way for each job.

use crate::examples::{read, tutorial_pages};
use crate::source::{Violations, files, rust_in};

const KIND: &str = "`kind()`";

/// Each superseded item as it is written in a test, and its successor.
const SUPERSEDED: &[(&str, &str)] = &[
    ("start_link", "`ct_peer!`"),
    ("peer::start(", "`ct_peer!` or `#[peer::shared]`"),
    ("ct_peer_name!", "the name that `ct_peer!` chooses"),
    ("peer_down", "`gone` or `crashes`"),
    ("PeerDown", "`gone` or `crashes`"),
    ("call_all_within", "`.timeout(..)`"),
    ("(shared)]", "`#[peer::shared]`"),
    // A server writes `#[peer_node::remote]`, and a function for Erlang `#[remote(erlang = ..)]`.
    ("#[remote]", "a closure or a plain function"),
    ("#[peer::remote]", "a closure or a plain function"),
    ("is_bad_option", KIND),
    ("is_barrier", KIND),
    ("is_codec", KIND),
    ("is_name_in_use", KIND),
    ("is_noproc", KIND),
    ("is_noscope", KIND),
    ("is_not_available", KIND),
    ("is_too_large", KIND),
];

/// Finds superseded items in the README, the tutorial and the examples.
pub(crate) fn items_in_teaching_texts() -> Violations {
    let mut texts = files("md");
    texts.retain(|page| page.path.starts_with("examples/"));
    texts.extend(rust_in("examples/"));
    texts.extend(tutorial_pages());
    texts.push(read("README.md"));

    let mut violations = Violations::default();
    for file in texts {
        for (index, line) in file.text.lines().enumerate() {
            for (item, successor) in superseded_in(line) {
                violations.add(
                    &file.path,
                    index + 1,
                    format_args!("`{item}` is superseded"),
                    format_args!("use {successor}"),
                );
            }
        }
    }
    violations
}

fn superseded_in(line: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let entries = SUPERSEDED.iter().copied();
    entries.filter(move |(item, _)| line.contains(item))
}

#[test]
fn only_the_superseded_form_is_found() {
    let count = |line| superseded_in(line).count();
    assert_eq!(count("#[remote]"), 1);
    assert_eq!(count("#[init_per_suite(shared)]"), 1);
    assert_eq!(count("nodes.try_call_all_within(limit, f, ())"), 1);

    assert_eq!(count("#[peer_node::remote]"), 0);
    assert_eq!(count("#[remote(erlang = \"ledger\")]"), 0);
    assert_eq!(count("#[peer::shared]"), 0);
}
