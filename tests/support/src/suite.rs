//! Builds the suites that tests run as child processes.

use std::collections::HashMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use crate::paths::root;
use crate::process::{command, run, without_harness};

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
    // `env` restores the default action of interrupts, which are ignored if a shell runs these
    // tests in the background.
    let mut command = Command::new("env");
    command
        .arg("--default-signal=INT,TERM")
        .arg(std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned()));

    // Select the whole workspace, as the README does. For a part of it, cargo would build the
    // dependencies again.
    command.args(arguments).args(["--workspace", "--locked"]);
    if !cfg!(debug_assertions) {
        command.arg("--release");
    }
    for target in targets {
        command.args(["--test", target]);
    }

    command.current_dir(root());
    without_harness(&mut command);
    command
}

/// Returns the executable of a suite. The first call builds all suites, so that no test waits for a
/// build later.
pub fn executable(suite: &str) -> PathBuf {
    static EXECUTABLES: OnceLock<HashMap<String, PathBuf>> = OnceLock::new();
    match EXECUTABLES.get_or_init(build_suites).get(suite) {
        Some(path) => path.clone(),
        None => panic!("cargo built no `{suite}`"),
    }
}

/// Builds all suites, and returns their executables by the names of their targets.
fn build_suites() -> HashMap<String, PathBuf> {
    let mut build = cargo(&["test", "--no-run", "--message-format=json"], &SUITES);
    let messages = run(&mut build).passed().stdout;
    messages.lines().filter_map(parse_executable).collect()
}

/// Returns the target name and the path, if this message of cargo announces an executable.
fn parse_executable(message: &str) -> Option<(String, PathBuf)> {
    let message: serde_json::Value = serde_json::from_str(message).ok()?;
    let target = message["target"]["name"].as_str()?;
    let path = message["executable"].as_str()?;
    Some((target.to_owned(), path.into()))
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
