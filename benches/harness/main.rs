//! Measures what `peer::main!()` costs. Compares an empty test with libtest's, and tests with nodes
//! with a bare loop that starts and stops the same peers. Also measures how well tests with several
//! nodes fill the slots.
//!
//! `cargo bench --bench harness` prints lines `name value unit ratio-to-floor` and, at the end,
//! which marks are met. `PEER_BENCH=empty,nodes` runs some parts: any of `empty`, `nodes`,
//! `slots` and `size`. Each measured run is a process of its own, compared runs take turns, and
//! values are medians.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a bench is read on a terminal"
)]

use std::process::ExitCode;

mod bare;
#[macro_use]
mod empties;
mod memory;
mod runs;
mod suite;
mod suite_size;

use runs::{Role, Run, libtest};
use support::bench::marks::{Mark, at_most};
use support::bench::table::{Table, compared};
use support::bench::{marks, parts};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

const PARTS: [&str; 4] = ["empty", "nodes", "slots", "size"];

const MARKS: [Mark; 5] = [
    Mark {
        text: "an empty #[peer_test]: at most 1 ms over libtest's #[test]",
        figure: "empty_over_libtest",
        against: None,
        factor: 1.0,
        unit: " ms",
        at_least: false,
    },
    at_most(
        "a test with one node: at most 5 % over a bare loop",
        "test_1_node",
        "bare_1_node",
        1.05,
    ),
    at_most(
        "a test with four nodes: at most 5 % over a bare loop",
        "test_4_nodes",
        "bare_4_nodes",
        1.05,
    ),
    at_most(
        "40 tests of 4 nodes: at most 15 % over boots and bodies by slots",
        "slots_40x4",
        "ideal_40x4",
        1.15,
    ),
    at_most(
        "one test of 1,000 in its own process: at most 10 % over one of 100",
        "with_peer_of_1000",
        "with_peer_of_100",
        1.1,
    ),
];

fn main() -> ExitCode {
    let outcome = match runs::role() {
        Some(Role::Suite) => return peer::__private::run_target(),
        Some(Role::Bare { nodes, times, wait }) => bare::run(nodes, times, wait),
        None => run(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Outcome {
    let mut table = Table::new();
    for part in parts::chosen(&PARTS)? {
        match part {
            "empty" => empty(&mut table)?,
            "nodes" => nodes(&mut table)?,
            "size" => suite_size::measure(&mut table)?,
            _ => slots(&mut table)?,
        }
    }
    let rows = [
        compared(
            "an empty test under `peer::main!()`",
            "empty",
            "libtest_empty",
        ),
        compared(
            "an empty test under stock libtest",
            "empty_under_libtest",
            "libtest_empty",
        ),
        compared("a test with one node", "test_1_node", "bare_1_node"),
        compared("a test with four nodes", "test_4_nodes", "bare_4_nodes"),
        compared(
            "40 tests of four nodes on eight slots",
            "slots_40x4",
            "ideal_40x4",
        ),
        compared("peak memory of all their processes", "memory_40x4", ""),
        compared(
            "one test of 1,000 in its own process",
            "with_peer_of_1000",
            "with_peer_of_100",
        ),
    ];
    table.markdown(&["what", "`#[peer_test]`", "baseline", "ratio"], rows);
    marks::print(&table, &MARKS);
    Ok(())
}

/// Runs a thousand empty tests under each harness, with the default number of threads.
fn empty(table: &mut Table) -> Outcome {
    let libtest = libtest("bench_libtest")?;
    let each =
        |run: Run| Ok::<_, Box<dyn std::error::Error>>(run.seconds()? / f64::from(empties::TESTS));
    let (mut plain, mut stock, mut own) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..7 {
        plain.push(each(Run::of(&libtest).arg("plain::"))?);
        stock.push(each(Run::of(&libtest).arg("with_peer::"))?);
        own.push(each(Run::suite()?.arg("empties::with_peer::"))?);
    }
    let floor = table.median("libtest_empty", &plain, 1e3, "ms", None);
    table.median("empty_under_libtest", &stock, 1e3, "ms", Some(floor));
    let own = table.median("empty", &own, 1e3, "ms", Some(floor));
    table.figure("empty_over_libtest", own - floor, "ms", None);
    Ok(())
}

/// Runs a hundred tests that only start nodes, one at a time, and subtracts the time of a process
/// without such tests.
fn nodes(table: &mut Table) -> Outcome {
    for (nodes, name) in [(1, "1_node"), (4, "4_nodes")] {
        let (mut bare, mut tests) = (Vec::new(), Vec::new());
        for _ in 0..7 {
            let loops = |times| {
                Ok::<_, Box<dyn std::error::Error>>(
                    bare::boots_and_bodies(nodes, times, 0)?.with_stops,
                )
            };
            let suite = |filter: &str| {
                Run::suite()?
                    .arg(filter)
                    .arg("--jobs=4")
                    .arg(&format!("--test-threads={nodes}"))
                    .seconds()
            };
            bare.push((loops(suite::TESTS)? - loops(0)?) / f64::from(suite::TESTS));
            tests.push(
                (suite(&format!("with_{name}::"))? - suite("no test at all")?)
                    / f64::from(suite::TESTS),
            );
        }
        let floor = table.median(format!("bare_{name}"), &bare, 1e3, "ms", None);
        table.median(format!("test_{name}"), &tests, 1e3, "ms", Some(floor));
    }
    Ok(())
}

/// Runs forty tests of four nodes on eight slots; each node waits. Measures the whole run, and the
/// time that the slots would need for boots and bodies alone.
fn slots(table: &mut Table) -> Outcome {
    let (mut ideal, mut tests, mut memory) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..3 {
        let bodies = bare::boots_and_bodies(4, suite::BUSY, suite::WAIT)?.without_stops;
        ideal.push(bodies * 4.0 / f64::from(suite::SLOTS));
        let run = || {
            Ok::<_, Box<dyn std::error::Error>>(
                Run::suite()?
                    .arg("busy::")
                    .arg(&format!("--jobs={}", suite::SLOTS)),
            )
        };
        tests.push(run()?.seconds()?);
        // In a run of its own: the samples take a part of the processors.
        memory.push(run()?.most(memory::of_all_below)?);
    }
    let floor = table.median("ideal_40x4", &ideal, 1e3, "ms", None);
    table.median("slots_40x4", &tests, 1e3, "ms", Some(floor));
    table.median("memory_40x4", &memory, 1.0, "MB", None);
    Ok(())
}
