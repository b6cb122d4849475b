//! Builds the suites that tests run as child processes.

use std::collections::HashMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use crate::process::{command, root, run, without_harness};

/// The targets below `tests/suites/`.
const SUITES: [&str; 15] = [
    "suite_network",
    "suite_network_stock",
    "suite_main",
    "suite_main_stock",
    "suite_ranks",
    "suite_weights_stock",
    "suite_groups",
    "suite_whole",
    "suite_stock",
    "suite_hanging",
    "suite_hanging_stock",
    "suite_refused",
    "suite_strict",
    "suite_weights",
    "suite_held",
];

/// Returns a cargo command for these targets, with the profile of this executable.
pub fn cargo(arguments: &[&str], targets: &[&str]) -> Command {
    // Restores the default action of interrupts: a shell that runs these tests in the background
    // makes them ignored.
    let mut command = Command::new("env");
    command
        .arg("--default-signal=INT,TERM")
        .arg(std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned()));
    // Of the whole workspace, as the README runs the tests: for a part of it, cargo builds the
    // dependencies again.
    command.args(arguments).args(["--workspace", "--locked"]);
    if !cfg!(debug_assertions) {
        command.arg("--release");
    }
    command
        .args(targets.iter().flat_map(|target| ["--test", target]))
        .current_dir(root());
    without_harness(&mut command);
    command
}

/// Returns the executable of a suite. The first call builds all suites, so that no test waits for a
/// build later.
pub fn executable(suite: &str) -> PathBuf {
    static BUILT: OnceLock<HashMap<String, PathBuf>> = OnceLock::new();
    let built = BUILT.get_or_init(|| {
        let built = run(&mut cargo(
            &["test", "--no-run", "--message-format=json"],
            &SUITES,
        ))
        .passed();
        let executable = |line: &str| {
            let message: serde_json::Value = serde_json::from_str(line).ok()?;
            Some((
                message["target"]["name"].as_str()?.to_owned(),
                message["executable"].as_str()?.into(),
            ))
        };
        built.stdout.lines().filter_map(executable).collect()
    });
    built
        .get(suite)
        .unwrap_or_else(|| panic!("cargo built no `{suite}`"))
        .clone()
}

/// Returns a command that runs a suite with these arguments, without backtraces.
pub fn suite(name: &str, arguments: &[&str]) -> Command {
    let mut command = command(executable(name));
    command
        .args(arguments)
        .current_dir(root())
        .env("RUST_BACKTRACE", "0");
    command
}
