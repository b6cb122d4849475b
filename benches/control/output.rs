//! The memory that a gigabyte of output costs in a test process.

use std::process::Command;
use std::time::Instant;

use peer::prelude::*;
use support::bench::table::Table;

use crate::Outcome;

/// Makes this executable a test run. Its value is the command that prints.
pub(crate) const PRINTER: &str = "PEER_BENCH_PRINTER";

/// The figures, and commands that print a gigabyte.
const CASES: [(&str, &str); 3] = [
    (
        "output_lines_100",
        "yes $(printf %099d 0) | head -c 1000000000",
    ),
    ("output_lines_10", "yes 123456789 | head -c 1000000000"),
    (
        "output_one_line",
        "tr '\\0' x </dev/zero | head -c 1000000000",
    ),
];

/// Runs each case as a test in a process of its own, since only a test keeps output for its report.
pub(crate) fn measure(table: &mut Table) -> Outcome {
    for (name, printer) in CASES {
        let begun = Instant::now();
        let ran = Command::new(std::env::current_exe()?)
            .env(PRINTER, printer)
            .output()?;
        let said = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
        let growth = said
            .split_whitespace()
            .find_map(|word| word.strip_prefix("growth=")?.parse::<f64>().ok());
        table.figure(
            name,
            growth.filter(|_| ran.status.success()).ok_or(said)? / 1e6,
            "MB",
            None,
        );
        table.figure(
            format!("{name}_time"),
            begun.elapsed().as_secs_f64(),
            "s",
            None,
        );
    }
    Ok(())
}

/// A figure of this process, in bytes.
fn memory(field: &str) -> peer::Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .ok_or("no such field")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? * 1024.0)
}

#[peer_test(timetrap = "1h")]
async fn searches_a_gigabyte() -> peer::Result {
    let before = memory("VmRSS:")?;
    let script = format!("echo first; {}; echo; echo last", std::env::var(PRINTER)?);
    let printer = ct_peer!({ program: ("sh", ["-c", &script]) }).await?;
    printer.gone().await;
    printer.wait_for_line("first").await?;
    printer.wait_for_line("last").await?;
    println!(" growth={} ", memory("VmHWM:")? - before);
    Ok(())
}
