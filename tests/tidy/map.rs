//! Checks that the files and folders that ARCHITECTURE.md names exist.

use std::path::Path;

use crate::source::{Violations, libraries};

const MAP: &str = "ARCHITECTURE.md";

pub(crate) fn missing() -> Violations {
    let mut violations = Violations::default();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR"));
    let map = std::fs::read_to_string(repository.join(MAP)).expect("the map can be read");
    // The folders that its paths are relative to.
    let roots = [libraries(), vec![String::new()]].concat();
    for (number, path) in paths(&map) {
        if !roots
            .iter()
            .any(|root| repository.join(root).join(path).exists())
        {
            violations.add(
                MAP,
                number,
                format!("`{path}` is no file or folder"),
                "name what it has become",
            );
        }
    }
    violations
}

/// Returns the paths in backticks, with their line numbers. A path ends with a slash or `.rs`.
fn paths(text: &str) -> Vec<(usize, &str)> {
    let is_path = |word: &&str| {
        let is_plain = word
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c));
        is_plain && word.len() > 1 && (word.ends_with(".rs") || word.ends_with('/'))
    };
    text.lines()
        .enumerate()
        .flat_map(|(at, line)| {
            line.split('`')
                .skip(1)
                .step_by(2)
                .map(move |word| (at + 1, word))
        })
        .filter(|(_, word)| is_path(word))
        .collect()
}

#[test]
fn paths_are_recognised_by_their_ending() {
    let text = "a `b/c.rs` and `d/`\n`e::f`, `g.rs`, `rs` and `h i.rs`";
    assert_eq!(paths(text), [(1, "b/c.rs"), (1, "d/"), (2, "g.rs")]);
}
