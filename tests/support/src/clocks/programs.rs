//! Builds and starts programs with a clock, and asks them questions.
//!
//! A question is a line of input. An answer is a line of output with `=` and then numbers.

use std::path::PathBuf;

use peer::prelude::*;

use crate::{DEADLINE, command, run};

/// Writes a file into the test's directory.
pub fn write_source(name: &str, text: &str) -> PathBuf {
    let path = priv_dir().unwrap().join(name);
    std::fs::write(&path, text).unwrap();
    path
}

/// Compiles a program in the test's directory, and names it after its source file.
pub fn compile(file_name: &str, text: &str, flags: &[&str]) -> PathBuf {
    let source = write_source(file_name, text);
    let program = source.with_extension("");

    let mut compiler = command("cc");
    compiler
        .args(["-Wall", "-Wextra", "-Werror", "-o"])
        .args([&program, &source])
        .args(flags);
    run(&mut compiler).passed();
    program
}

/// Starts `probe.c`, which reads its clocks and waits for them in many ways.
pub async fn start_probe(compiler_flags: &[&str]) -> Peer {
    let text = include_str!("../../../fixtures/programs/clocks/probe.c");
    let program = compile("probe.c", text, compiler_flags);
    start_with_clock(StartOptions::new().program(program)).await
}

/// Starts a program that has a clock and takes input.
pub async fn start_with_clock(options: StartOptions) -> Peer {
    let options = options.clock(true).input(Input::Fed).ready(Ready::Spawned);
    ct_peer!(options).await.unwrap()
}

pub async fn ask(program: &Peer, question: &str) -> Vec<i64> {
    program.input(format!("{question}\n")).unwrap();
    read_answer(program).await
}

/// Waits for the next answer, and passes over other lines.
pub async fn read_answer(program: &Peer) -> Vec<i64> {
    loop {
        let line = program.next_line().timeout(DEADLINE).await.unwrap();
        if let Some(answer) = line.text().strip_prefix("= ") {
            let numbers = answer.split(' ');
            return numbers.map(|number| number.parse().unwrap()).collect();
        }
    }
}

/// Starts a shell that has a clock and runs `script`.
pub async fn start_shell(script: &str) -> Peer {
    start_with_clock(StartOptions::new().program("sh").args(["-c", script])).await
}
