//! Runs a warden for each cell, many at once. The warden is a subject, which starts the origin of
//! its cell and prints what has survived.

use std::fmt::Display;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::thread;

use support::{Folder, Harness, Ran, command, root, run, without_harness};

use super::outcome::Outcome;

const WARDEN: &str = "cleanup::survival::warden::warden";
const LEADERLESS_SOURCE: &str = "tests/fixtures/under_libtest/cleanup/survival/leaderless.c";

/// Runs the cells in this order, `at_once` at a time.
pub(super) fn run_cells(cells: &[impl Display], at_once: usize) -> Vec<Outcome> {
    // Rust links with a C compiler, so there is one.
    let build = Folder::new();
    let leaderless = build.path("leaderless");
    let source = root().join(LEADERLESS_SOURCE);
    run(command("cc")
        .args(["-pthread", "-o"])
        .args([&leaderless, &source]))
    .passed();

    let names: Vec<String> = cells.iter().map(ToString::to_string).collect();
    let pending = Mutex::new(names.iter());
    let take_next = || pending.lock().unwrap().next();
    let outcomes = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..at_once.min(cells.len()) {
            scope.spawn(|| {
                while let Some(cell) = take_next() {
                    let outcome = run_cell(cell, &leaderless);
                    outcomes.lock().unwrap().push(outcome);
                }
            });
        }
    });
    outcomes.into_inner().unwrap()
}

fn run_cell(cell: &str, leaderless: &Path) -> Outcome {
    let folder = Folder::new();
    // A server that must stay in its boot loads this fifo.
    folder.fifo("rows");

    // `env` restores the default actions: ignored signals are inherited, and the origin may get one
    // right after its start.
    let mut command = Command::new("env");
    without_harness(&mut command)
        .arg("--default-signal=TERM,INT,HUP,QUIT")
        .arg(Harness::Libtest.executable())
        .args(Harness::Libtest.arguments(WARDEN))
        .env("RUST_BACKTRACE", "0")
        .env("SURVIVAL_CELL", cell)
        .env("SURVIVAL_LEADERLESS", leaderless)
        .env("SURVIVAL_LEDGER", folder.fifo("ledger"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut warden = command.spawn().unwrap();

    // The warden ends the cell when its input closes.
    let _open_input = warden.stdin.take();
    let ran = Ran::new(&warden.wait_with_output().unwrap());
    Outcome::parse(cell, &ran, &folder.path("output"))
}
