//! Runs an ignored test of this executable in a process of its own.

use std::process::Command;

pub const SERVER: &str = env!("CARGO_BIN_EXE_server");

pub fn is_portable() -> bool {
    !cfg!(all(target_os = "linux", target_env = "gnu"))
        || option_env!("PEER_BUILD_PORTABLE") == Some("1")
}

pub fn command(test: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(["--ignored", "--exact", test])
        // With this variable, the child would be a part of nextest's run, not a run of its own.
        .env_remove("NEXTEST_RUN_ID")
        .env_remove("GITHUB_ACTIONS")
        .env_remove("GITHUB_STEP_SUMMARY");
    command
}
