//! Runs the failing tests of the target `cases`, and scores their reports. It needs `redis-server`,
//! `nats-server` and `tar`.
//!
//! `cargo test -p everyday --test score -- --nocapture` shows the table.

mod labels;
mod rule;
mod run;

use std::path::Path;

use labels::CASES;
use rule::Score;

/// The cases whose report must be right.
const EXPLAINED: &[&str] = &[
    "bugs::a_follower_catches_up",
    "bugs::many_short_connections_are_served",
    "bugs::an_increment_counts_once",
    "bugs::a_rolling_restart_keeps_the_values",
    "settings::the_old_primary_rejoins",
    "settings::a_subscriber_gets_every_frame",
    "settings::a_message_reaches_every_server",
    "hangs::a_write_succeeds_during_a_scan",
    "hangs::a_backup_has_all_data",
    "hangs::two_members_accept_writes",
    "hangs::a_purge_removes_its_keys",
];

struct Row {
    name: &'static str,
    kind: rule::Kind,
    score: Score,
    lines: usize,
}

#[test]
fn no_report_accuses_the_innocent() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("everyday");
    let runs = run::all(&CASES.map(|case| case.name), &folder);
    println!("the reports are in {}", folder.display());

    let mut rows = Vec::new();
    for (case, ran) in CASES.iter().zip(&runs) {
        assert!(ran.has_failed, "{} did not fail", case.name);
        let section = rule::section(&ran.output, case.name)
            .unwrap_or_else(|| panic!("{} has no report", case.name));
        let score = rule::score(case.kind, &case.labels(), &section);
        rows.push(Row {
            name: case.name,
            kind: case.kind,
            score,
            lines: section.len(),
        });
    }
    print(&rows);

    let right = names(&rows, Score::Right);
    let wrong = names(&rows, Score::Wrong);
    assert!(wrong.is_empty(), "these reports are wrong: {wrong:?}");
    let unexplained: Vec<_> = EXPLAINED
        .iter()
        .filter(|name| !right.contains(name))
        .collect();
    assert!(
        unexplained.is_empty(),
        "these reports are not right: {unexplained:?}"
    );
}

fn names(rows: &[Row], score: Score) -> Vec<&'static str> {
    rows.iter()
        .filter(|row| row.score == score)
        .map(|row| row.name)
        .collect()
}

fn print(rows: &[Row]) {
    println!(
        "{:<44} {:<8} {:<7} lines",
        "case (model-labelled)", "kind", "score"
    );
    for Row {
        name,
        kind,
        score,
        lines,
    } in rows
    {
        let kind = format!("{kind:?}").to_lowercase();
        let score = format!("{score:?}").to_lowercase();
        println!("{name:<44} {kind:<8} {score:<7} {lines:>5}");
    }

    let [right, silent, wrong] =
        [Score::Right, Score::Silent, Score::Wrong].map(|score| names(rows, score).len());
    println!("{right} right, {silent} silent, {wrong} wrong");

    let mut lines: Vec<_> = rows.iter().map(|row| row.lines).collect();
    lines.sort_unstable();
    let median = (lines[(lines.len() - 1) / 2] + lines[lines.len() / 2]) as f64 / 2.0;
    println!("lines: median {median}, maximum {}", lines[lines.len() - 1]);
}
