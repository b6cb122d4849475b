//! The verdict on a test whose peer crashes is that of the second table in `docs/src/crashes.md`.
//!
//! The matrix combines kinds of peers, ways to die, operations, timings and contexts. The tests run
//! a seeded sample of its cells in child processes. `VERDICT_SEED=2` draws another sample.
//! `VERDICT_CELLS=all` runs all cells, and `VERDICT_CELLS="Remote kill"` those with these words.

mod table;

use std::sync::Mutex;

use peer::prelude::*;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use serde_json::Value;
use support::installed::{installed, skip_unavailable};
use support::operation_matrix::{BATCH_SIZE, Cell, Kind, RUST_KINDS, SAW_THE_END, cells};
use support::{Harness, run, test_name, wording};

use self::table::{Table, Verdict};

/// How many batches run at the same time. This is also the weight of the tests.
const CONCURRENT_BATCHES: usize = 4;

#[peer_test(weight = 4, timetrap = "1h")]
async fn rust_peers_get_the_verdicts_of_the_book() {
    check(&RUST_KINDS, 160).await;
}

#[peer_test(weight = 4, timetrap = "1h")]
async fn erlang_nodes_get_the_verdicts_of_the_book() {
    installed("erl", "erlang-base");
    check(&[Kind::Erlang], 40).await;
}

struct IndexedCell {
    /// The position in `cells()`.
    index: usize,
    cell: Cell,
}

/// Runs a sample of the cells with these kinds, or those that `VERDICT_CELLS` selects.
async fn check(kinds: &[Kind], sample_size: usize) {
    let has_disks = has_disks().await;
    let mut candidates = Vec::new();
    for (index, cell) in cells().into_iter().enumerate() {
        if kinds.contains(&cell.kind) && (has_disks || !cell.needs_disk()) {
            candidates.push(IndexedCell { index, cell });
        }
    }
    let chosen = choose(candidates, sample_size);
    if chosen.is_empty() {
        skip("VERDICT_CELLS selects no cell with these kinds of peers");
    }

    let mistakes = run_in_batches(&chosen);
    peer::comment(format!("{} cells", chosen.len()));
    assert!(
        mistakes.is_empty(),
        "{} of {} cells are wrong:\n{}",
        mistakes.len(),
        chosen.len(),
        mistakes.join("\n")
    );

    if !has_disks {
        skip_unavailable(
            "the kernel refuses simulated disks; the cells without a disk have passed",
        );
    }
}

/// Whether the kernel allows simulated disks.
async fn has_disks() -> bool {
    let Err(error) = ct_peer!({ program: "true", disk: true }).await else {
        return true;
    };
    let is_refused = error.is_bad_option() || error.to_string().contains("the kernel refuses");
    assert!(is_refused, "{error}");
    false
}

fn choose(mut cells: Vec<IndexedCell>, sample_size: usize) -> Vec<IndexedCell> {
    let seed = match std::env::var("VERDICT_SEED") {
        Ok(seed) => seed.parse().expect("VERDICT_SEED is a number"),
        Err(_) => 1,
    };
    cells.shuffle(&mut Xoshiro256PlusPlus::seed_from_u64(seed));

    match std::env::var("VERDICT_CELLS").as_deref() {
        Err(_) => cells.truncate(sample_size),
        Ok("all") => {}
        Ok(words) => cells.retain(|candidate| {
            let description = format!("{:?}", candidate.cell);
            words.split(' ').all(|word| description.contains(word))
        }),
    }
    cells
}

/// Returns a description of each cell with a wrong verdict.
fn run_in_batches(cells: &[IndexedCell]) -> Vec<String> {
    let table = Table::read();
    let batches = Mutex::new(cells.chunks(BATCH_SIZE));
    let next_batch = || batches.lock().unwrap().next();
    let mistakes = Mutex::new(Vec::new());

    std::thread::scope(|threads| {
        for _ in 0..CONCURRENT_BATCHES {
            threads.spawn(|| {
                while let Some(batch) = next_batch() {
                    let found = run_batch(batch, &table);
                    mistakes.lock().unwrap().extend(found);
                }
            });
        }
    });
    mistakes.into_inner().unwrap()
}

/// Runs the cells in one process, and returns a description of each one with a wrong verdict.
fn run_batch(batch: &[IndexedCell], table: &Table) -> Vec<String> {
    let indices: Vec<_> = batch.iter().map(|cell| cell.index.to_string()).collect();
    let mut subject = Harness::Main.subject_without_limit(&test_name(module_path!(), "batch"));
    subject
        .args(["--format", "json"])
        .env("PEER_TEST_CELLS", indices.join(","))
        .env("PEER_DUMP_DIR", "off");
    let ran = run(&mut subject);

    let results: Vec<Value> = ran
        .stdout
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|event| event["round"].is_number())
        .collect();
    assert_eq!(results.len(), BATCH_SIZE, "{}", ran.text());

    let mut mistakes = Vec::new();
    for (IndexedCell { cell, .. }, result) in batch.iter().zip(&results) {
        if let Some(mistake) = find_mistake(cell, result, table) {
            mistakes.push(mistake);
        }
        // A failed round keeps its directory.
        if let Some(directory) = result["directory"].as_str() {
            std::fs::remove_dir_all(directory).unwrap();
        }
    }
    mistakes
}

/// Returns what is wrong with the JSON result of a cell.
fn find_mistake(cell: &Cell, result: &Value, table: &Table) -> Option<String> {
    let comments = result["comments"].as_array().unwrap();
    let comments: Vec<_> = comments.iter().filter_map(Value::as_str).collect();
    let cause = result["cause"].as_str().unwrap_or_default();
    let reason = cell.death.reason(cell.kind).to_string();
    let names_crash = |text: &str| text.contains(wording::WENT_DOWN) && text.contains(&reason);

    let actual = match result["event"].as_str() {
        Some("ok") if comments.iter().any(|line| names_crash(line)) => Some(Verdict::Warns),
        Some("ok") => Some(Verdict::Passes),
        _ if names_crash(cause) => Some(Verdict::Fails),
        // The cell has failed for another reason.
        _ => None,
    };
    let expected = if cell.prevents_death() {
        Verdict::Passes
    } else if comments.contains(&SAW_THE_END) {
        table.verdict_after(cell.methods[0], cell.context)
    } else {
        table.verdict_if_unnoticed(cell.context)
    };

    (actual != Some(expected))
        .then(|| format!("{cell:?}: expected {expected:?}, got {actual:?}: {cause} {comments:?}"))
}
