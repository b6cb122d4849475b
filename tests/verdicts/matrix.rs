//! Runs cells of the matrix in child processes, and compares their verdicts with the table in the
//! book.

use std::sync::atomic::{AtomicUsize, Ordering};

use peer::prelude::*;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use serde_json::Value;
use support::installed::installed;
use support::{driven, run, variable, wording};

use crate::book::{self, OperationVerdict, Row};
use crate::cell::{Cell, Context, TOLD, cells};
use crate::subject::{Kind, RUST_KINDS};

/// How many cells one process runs, as the rounds of [`batch`]. It reads its debug information only
/// once.
const BATCH: usize = 40;

fn all_cells() -> Vec<Cell> {
    cells(&[&RUST_KINDS[..], &[Kind::Erlang]].concat())
}

#[peer_test(repeat = 40, timetrap = "2m")]
#[ignore = "other tests run it"]
async fn batch() -> peer::Result {
    static ROUND: AtomicUsize = AtomicUsize::new(0);
    match variable("PEER_TEST_CELLS")
        .split(',')
        .nth(ROUND.fetch_add(1, Ordering::Relaxed))
    {
        Some(number) => all_cells()[number.parse::<usize>()?].run().await,
        None => Ok(()),
    }
}

fn expected(cell: &Cell, was_told: bool, table: &[Row]) -> OperationVerdict {
    if cell.prevents_death() {
        return OperationVerdict::Passes;
    }
    let own = table
        .iter()
        .find(|row| was_told && row.methods.iter().any(|method| method == cell.methods[0]));
    let column = match cell.context {
        Context::Body => 0,
        Context::History | Context::HistoryBesideNemesis => 1,
        Context::Nemesis => 2,
    };
    own.or(table.last()).unwrap().verdicts[column]
}

/// Returns what is wrong with the JSON result of a cell.
fn mistake(cell: &Cell, result: &Value, table: &[Row]) -> Option<String> {
    let comments: Vec<_> = result["comments"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str)
        .collect();
    let (reason, cause) = (
        cell.death.reason(cell.kind).to_string(),
        result["cause"].as_str().unwrap_or_default(),
    );
    let names_crash = |text: &str| text.contains(wording::WENT_DOWN) && text.contains(&reason);
    let verdict = match result["event"].as_str() {
        Some("ok") if comments.iter().any(|line| names_crash(line)) => {
            Some(OperationVerdict::PassesWithLine)
        }
        Some("ok") => Some(OperationVerdict::Passes),
        _ => names_crash(cause).then_some(OperationVerdict::Fails),
    };
    let expected = expected(cell, comments.contains(&TOLD), table);
    (verdict != Some(expected))
        .then(|| format!("{cell:?}: expected {expected:?}, got {verdict:?}: {cause} {comments:?}"))
}

/// Runs a seeded `sample` of the cells with these kinds, or all of them.
async fn check(kinds: &[Kind], sample: usize) {
    let has_disks = crate::has_disks().await;
    let setting = |name| std::env::var(name).ok();
    let is_wanted =
        |(_, cell): &(usize, Cell)| kinds.contains(&cell.kind) && (has_disks || !cell.needs_disk());
    let mut chosen: Vec<_> = all_cells()
        .into_iter()
        .enumerate()
        .filter(is_wanted)
        .collect();
    let seed =
        setting("VERDICT_SEED").map_or(1, |seed| seed.parse().expect("VERDICT_SEED is a number"));
    chosen.shuffle(&mut Xoshiro256PlusPlus::seed_from_u64(seed));
    match setting("VERDICT_CELLS").as_deref() {
        None => chosen.truncate(sample),
        Some("all") => {}
        Some(words) => chosen.retain(|(_, cell)| {
            words
                .split(' ')
                .all(|word| format!("{cell:?}").contains(word))
        }),
    }
    if chosen.is_empty() {
        skip("VERDICT_CELLS selects no cell with these kinds of peers");
    }

    let (table, next) = (book::table(), AtomicUsize::new(0));
    let run_batches = || {
        let mut mistakes = Vec::new();
        while let Some(batch) = chosen
            .chunks(BATCH)
            .nth(next.fetch_add(1, Ordering::Relaxed))
        {
            let numbers: Vec<_> = batch.iter().map(|(number, _)| number.to_string()).collect();
            let mut command = driven!("batch", unhurried);
            let ran = run(command
                .args(["--format", "json"])
                .env("PEER_TEST_CELLS", numbers.join(","))
                .env("PEER_DUMP_DIR", "off"));
            let events = ran
                .stdout
                .lines()
                .filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let results: Vec<_> = events.filter(|event| event["round"].is_number()).collect();
            assert_eq!(results.len(), BATCH, "{}", ran.text());
            for ((_, cell), result) in batch.iter().zip(&results) {
                mistakes.extend(mistake(cell, result, &table));
                result["directory"]
                    .as_str()
                    .map(std::fs::remove_dir_all)
                    .transpose()
                    .unwrap();
            }
        }
        mistakes
    };
    let mistakes: Vec<String> = std::thread::scope(|threads| {
        [(); 4]
            .map(|()| threads.spawn(run_batches))
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });
    peer::comment(format!("{} cells", chosen.len()));
    assert!(
        mistakes.is_empty(),
        "{} of {} cells are wrong:\n{}",
        mistakes.len(),
        chosen.len(),
        mistakes.join("\n")
    );
    if !has_disks {
        skip("the kernel refuses simulated disks; the cells without a disk have passed");
    }
}

#[peer_test(weight = 4, timetrap = "1h")]
async fn rust_peers_get_the_verdicts_of_the_book() {
    check(&RUST_KINDS, 160).await;
}

#[peer_test(weight = 4, timetrap = "1h")]
async fn erlang_nodes_get_the_verdicts_of_the_book() {
    installed("erl", "erlang-base");
    check(&[Kind::Erlang], 40).await;
}
