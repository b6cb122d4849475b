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
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => expect_failure(),
        [first, rest @ ..] if first == "serve" => Ok(raft_example::serve(rest)?),
        _ => Err("this example takes no arguments".into()),
    }
}

fn expect_failure() -> peer::Result {
    println!(
        "Three raft members have a planted bug. For about 20 s, a nemesis kills, pauses and powers \
         them off.\n"
    );
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args([
        "test",
        "--quiet",
        "--example",
        "nemesis",
        "--features",
        "faults",
    ]);
    cargo
        .args((!cfg!(debug_assertions)).then_some("--release"))
        .args(["--", "--ignored"]);
    let output = cargo
        .env("STORE", std::env::current_exe()?)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()?;
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let found = report
        .find("peer test `")
        .zip(report.find("\n3 nodes:"))
        .filter(|_| report.contains("not linearizable"));
    let (begin, end) = found.ok_or_else(|| format!("the test did not find the bug:\n{report}"))?;
    println!(
        "{}\nFound the bug: a member acknowledges log entries without `fsync`.",
        &report[begin..end]
    );
    if let Some(page) = report
        .lines()
        .find_map(|line| line.strip_prefix("its bundle: "))
    {
        println!("Open its page: {page}");
    }
    Ok(())
}
