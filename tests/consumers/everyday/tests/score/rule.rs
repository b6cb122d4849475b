//! The score of a report.

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Bug,
    Hang,
    Healthy,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Score {
    Right,
    Silent,
    Wrong,
}

pub struct Labels {
    /// Each is `file.rs:LINE`.
    pub places: Vec<String>,
    pub messages: &'static [&'static str],
}

/// The report after the last heading of this test, up to and including the line `rerun:`.
pub fn section<'a>(output: &'a str, name: &str) -> Option<Vec<&'a str>> {
    // The first heading is that of peer's harness, and the second that of libtest.
    let headings = [
        format!("---- {name} ----"),
        format!("---- {name} stdout ----"),
    ];
    let lines: Vec<_> = output.lines().collect();
    let heading = lines
        .iter()
        .rposition(|line| headings.iter().any(|heading| heading == line))?;
    let lines = &lines[heading + 1..];
    let end = lines
        .iter()
        .position(|line| line.trim_start().starts_with("rerun:"))?;
    // The standard library prints the test's own panic before the report, and ends it with a note
    // about backtraces.
    let is_note = |line: &&str| line.starts_with("note: ") && line.contains("RUST_BACKTRACE");
    let start = lines[..end]
        .iter()
        .rposition(is_note)
        .map_or(0, |note| note + 1);
    Some(lines[start..=end].to_vec())
}

/// Rates the first block of a section: its lines up to the first empty one. An accusation without a
/// label is wrong.
pub fn score(kind: Kind, labels: &Labels, section: &[&str]) -> Score {
    let block: Vec<_> = section
        .iter()
        .take_while(|line| !line.trim().is_empty())
        .filter(|line| !is_source_code(line))
        .collect();
    let has_label = block.iter().any(|line| {
        labels.places.iter().any(|place| has_place(line, place))
            || labels.messages.iter().any(|it| line.contains(it))
    });
    let is_accusation = block.first().is_some_and(|line| accuses(line));
    match (kind, is_accusation) {
        (Kind::Healthy, false) => Score::Right,
        (Kind::Bug | Kind::Hang, _) if has_label => Score::Right,
        (_, true) => Score::Wrong,
        (_, false) => Score::Silent,
    }
}

/// Quoted code may contain the text of a message that no node has logged.
fn is_source_code(line: &str) -> bool {
    line.trim_start_matches([' ', '>'])
        .split_once(" | ")
        .is_some_and(|(number, _code)| number.parse::<u32>().is_ok())
}

/// `wal.rs:1` is a part of neither `wal.rs:12` nor `old_wal.rs:1`.
fn has_place(line: &str, place: &str) -> bool {
    line.match_indices(place).any(|(start, _)| {
        !line[..start].ends_with(|it: char| it.is_alphanumeric() || it == '_')
            && !line[start + place.len()..].starts_with(|it: char| it.is_ascii_digit())
    })
}

/// Whether the first line of a block states a finding about a node, or a deadlock.
fn accuses(line: &str) -> bool {
    let line = line.trim_start();
    match line.strip_prefix('`').and_then(|rest| rest.split_once('`')) {
        Some((_node, finding)) => !finding.starts_with(" still runs "),
        None => line.starts_with("deadlock") || line.starts_with("a deadlock"),
    }
}

#[test]
fn the_first_block_decides() {
    let labels = Labels {
        places: vec!["wal.rs:12".to_owned()],
        messages: &["disk is full"],
    };
    for (text, of_bug, of_healthy) in [
        (
            "`nodes[1]` waits at src/wal.rs:12:5",
            Score::Right,
            Score::Wrong,
        ),
        (
            "the cause is unknown\n  `nodes[0]` logged: the disk is full",
            Score::Right,
            Score::Right,
        ),
        (
            "`nodes[1]` waits at src/wal.rs:120:5",
            Score::Wrong,
            Score::Wrong,
        ),
        (
            "a deadlock at src/old_wal.rs:12",
            Score::Wrong,
            Score::Wrong,
        ),
        (
            "peer test `a` failed\n> 7 | warn!(\"the disk is full\");",
            Score::Silent,
            Score::Right,
        ),
        ("deadlock in `nodes[0]`", Score::Wrong, Score::Wrong),
        ("`nodes[1]` still runs `load`", Score::Silent, Score::Right),
        (
            "a request to `nodes[1]` has no reply",
            Score::Silent,
            Score::Right,
        ),
        (
            "peer test `a` failed\n\n`nodes[1]` logged: the disk is full",
            Score::Silent,
            Score::Right,
        ),
    ] {
        let section: Vec<_> = text.lines().collect();
        assert_eq!(score(Kind::Bug, &labels, &section), of_bug, "{text}");
        assert_eq!(score(Kind::Hang, &labels, &section), of_bug, "{text}");
        assert_eq!(
            score(Kind::Healthy, &labels, &section),
            of_healthy,
            "{text}"
        );
    }
}

#[test]
fn the_last_section_counts() {
    let output = "---- a ----\nold\nrerun: x\n---- a stdout ----\nnew\n\n  rerun: y\nfailures:\n";
    assert_eq!(section(output, "a").unwrap(), ["new", "", "  rerun: y"]);
    assert_eq!(section(output, "b"), None);
    let panicked = "---- a stdout ----\n\nthread 'a' panicked\nnote: run with `RUST_BACKTRACE=1`\n\
                    new\nrerun: y\n";
    assert_eq!(section(panicked, "a").unwrap(), ["new", "rerun: y"]);
}
