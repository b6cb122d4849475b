//! Measures whether the size of its suite slows a test that has a process of its own, as under
//! nextest.

use std::path::Path;

use support::bench::table::Table;

use crate::Outcome;
use crate::runs::{Run, libtest};

const ROUNDS: usize = 300;

pub(crate) fn measure(table: &mut Table) -> Outcome {
    let small_suite = libtest("bench_few_libtest")?;
    let large_suite = libtest("bench_libtest")?;

    for module in ["plain", "with_peer"] {
        let mut in_small_suite = Vec::new();
        let mut in_large_suite = Vec::new();
        for _ in 0..ROUNDS {
            in_small_suite.push(seconds(&small_suite, &format!("{module}::e::e::empty"))?);
            in_large_suite.push(seconds(&large_suite, &format!("{module}::e::e::e::empty"))?);
        }

        let floor = table.median(format!("{module}_of_100"), &in_small_suite, 1e3, "ms", None);
        let name = format!("{module}_of_1000");
        table.median(name, &in_large_suite, 1e3, "ms", Some(floor));
    }
    Ok(())
}

/// Runs one test with the arguments of nextest.
fn seconds(executable: &Path, test: &str) -> Outcome<f64> {
    let run = Run::of(executable).arg("--exact").arg(test);
    let (seconds, output) = run.arg("--nocapture").output()?;
    if !output.contains(" 1 passed") {
        return Err(format!("`{test}` has not run:\n{output}").into());
    }
    Ok(seconds)
}
