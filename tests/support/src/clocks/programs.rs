//! Programs that answer questions about their clock.

use std::path::PathBuf;

use peer::prelude::*;

use crate::{DEADLINE, command, run};

/// Writes a file into the test's directory.
pub fn write_source(name: &str, text: &str) -> PathBuf {
    let path = priv_dir().unwrap().join(name);
    std::fs::write(&path, text).unwrap();
    path
}

pub fn compile(name: &str, text: &str, flags: &[&str]) -> PathBuf {
    let source = write_source(name, text);
    let program = source.with_extension("");
    run(command("cc")
        .args(["-Wall", "-Wextra", "-Werror", "-o"])
        .args([&program, &source])
        .args(flags))
    .passed();
    program
}

/// Starts `probe.c`.
pub async fn start_probe(flags: &[&str]) -> Peer {
    start_with_clock(StartOptions::new().program(compile(
        "probe.c",
        include_str!("../../../fixtures/programs/clocks/probe.c"),
        flags,
    )))
    .await
}

pub async fn start_with_clock(options: StartOptions) -> Peer {
    ct_peer!(
        options
            .clock(true)
            .input(peer::Input::Fed)
            .ready(Ready::Spawned)
    )
    .await
    .unwrap()
}

pub async fn ask(probe: &Peer, question: &str) -> Vec<i64> {
    probe.input(format!("{question}\n")).unwrap();
    read_answer(probe).await
}

pub async fn read_answer(probe: &Peer) -> Vec<i64> {
    loop {
        if let Some(numbers) = probe
            .next_line()
            .timeout(DEADLINE)
            .await
            .unwrap()
            .text()
            .strip_prefix("= ")
        {
            return numbers
                .split(' ')
                .map(|number| number.parse().unwrap())
                .collect();
        }
    }
}

pub async fn start_shell(script: &str) -> Peer {
    start_with_clock(StartOptions::new().program("sh").args(["-c", script])).await
}
