//! Measures what a failed assertion adds to a run, and prints a Markdown table:
//! `cargo bench --profile test --bench failure`.

use std::process::Command;
use std::time::Instant;
use std::{env, fs};

use peer::prelude::*;

const RUNS: usize = 9;

#[peer_test(nodes = 2)]
async fn passes(nodes: Nodes) {
    assert_eq!(nodes.len(), 2);
}

#[peer_test(nodes = 2)]
async fn fails(nodes: Nodes) {
    assert_eq!(nodes.len(), 3);
}

mod harness {
    peer::main!();

    pub fn run() {
        let _ = main(); // The parent reads the verdict from the output.
    }
}

fn main() -> peer::Result {
    if env::args().any(|argument| argument == "--exact") {
        harness::run();
        println!("{}", fs::read_to_string("/proc/self/status")?);
        return Ok(());
    }
    println!("| a test with two nodes | whole run | peak memory |\n|---|---|---|");
    row("passes", "passes", "0", "1 passed")?;
    row("fails an assertion", "fails", "0", "left: 2")?;
    row("fails with `RUST_BACKTRACE=1`", "fails", "1", "left: 2")
}

/// Runs one test in a child, from its spawn to its exit. Prints the medians.
fn row(what: &str, test: &str, backtrace: &str, expected: &str) -> peer::Result {
    let (mut times, mut peaks) = (Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let begun = Instant::now();
        let output = Command::new(env::current_exe()?)
            .args(["--exact", test])
            .env("RUST_BACKTRACE", backtrace)
            .output()?;
        times.push(begun.elapsed().as_millis());
        let text = String::from_utf8(output.stdout)?;
        assert!(text.contains(expected), "{text}");
        let peak = text
            .split_whitespace()
            .skip_while(|word| *word != "VmHWM:")
            .nth(1);
        peaks.push(peak.unwrap_or_default().parse::<u64>()? * 1024 / 1_000_000);
    }
    times.sort();
    peaks.sort();
    println!(
        "| {what} | {} ms | {} MB |",
        times[RUNS / 2],
        peaks[RUNS / 2]
    );
    Ok(())
}
