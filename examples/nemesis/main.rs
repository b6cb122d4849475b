//! Finds a missing `fsync` in the store of `examples/raft`:
//! `cargo run --example nemesis --features faults`
//!
//! This program runs the test in `test.rs`, and expects it to fail. With the argument `serve`, it
//! is the store. The test finds the store through the variable `STORE`.
#![expect(clippy::print_stdout, reason = "an example is read on a terminal")]

use std::process::Command;

#[cfg(test)]
mod test;

fn main() -> peer::Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [] => expect_failure(),
        [first, rest @ ..] if first == "serve" => Ok(raft_example::serve(rest)?),
        _ => Err("this example takes no arguments".into()),
    }
}

/// Runs the test, and prints how it has found the bug.
fn expect_failure() -> peer::Result {
    println!(
        "Three raft members have a planted bug. For about 20 s, a nemesis kills, pauses and powers \
         them off.\n"
    );
    let report = run_test()?;

    let Some(explanation) = find_explanation(&report) else {
        return Err(format!("the test did not find the bug:\n{report}").into());
    };
    println!("{explanation}");
    println!("Found the bug: a member acknowledges log entries without `fsync`.");

    let page = report
        .lines()
        .find_map(|line| line.strip_prefix("its bundle: "));
    if let Some(page) = page {
        println!("Open its page: {page}");
    }
    Ok(())
}

/// Runs the test with cargo, in the profile of this program. Returns all that it has printed.
fn run_test() -> peer::Result<String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .args(["test", "--quiet"])
        .args(["--example", "nemesis"])
        .args(["--features", "faults"]);
    if !cfg!(debug_assertions) {
        cargo.arg("--release");
    }
    cargo
        .args(["--", "--ignored"])
        .env("STORE", std::env::current_exe()?)
        .current_dir(env!("CARGO_MANIFEST_DIR"));

    let output = cargo.output()?;
    let printed = [output.stdout, output.stderr].concat();
    Ok(String::from_utf8_lossy(&printed).into_owned())
}

/// Returns the report from the test's failure up to its list of nodes, if the checker has rejected
/// the history.
fn find_explanation(report: &str) -> Option<&str> {
    if !report.contains("not linearizable") {
        return None;
    }
    let start = report.find("peer test `")?;
    let end = report.find("\n3 nodes:")?;
    Some(&report[start..end])
}
