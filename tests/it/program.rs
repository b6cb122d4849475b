//! Programs that are not nodes: when they are ready, their console, their input, their options, and
//! how they end.

mod check;
mod cli;
mod command;
mod directory;
mod ends;
mod factor;
mod http;
mod links;
mod options;
mod ready;
mod run;
mod socket;
mod spawn;
mod talk;

use std::time::Duration;

use peer::prelude::*;
use support::*;

/// Options for a peer that runs the program `sh -c script sh arguments`.
fn shell<const N: usize>(script: &str, arguments: [&str; N]) -> StartOptions {
    StartOptions::new()
        .program(("sh", ["-c", script, "sh"]))
        .args(arguments)
        .name(peer::random_name("program"))
}

/// Removes the boot time-out.
fn patient(options: StartOptions) -> StartOptions {
    options.wait_boot(WaitBoot::For(peer::UNLIMITED))
}

/// A time-out for tests that wait until it expires.
const SOON: Duration = Duration::from_millis(300);

/// The path of a program, found in `PATH`.
fn which(program: &str) -> std::path::PathBuf {
    let path = std::env::var_os("PATH").unwrap();
    std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|path| path.is_file())
        .unwrap()
}
