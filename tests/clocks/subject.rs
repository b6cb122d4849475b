//! Programs that answer questions about their clock.

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use peer::prelude::*;
use support::{DEADLINE, command, run};

pub(crate) const MINUTE: Duration = Duration::from_secs(60);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

#[remote]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}

/// Returns by how many hours the node's clock is ahead.
pub(crate) async fn hours_ahead(node: &Peer) -> i64 {
    let error = millis(node.call(now, ()).await.unwrap()) - millis(SystemTime::now());
    (error as f64 / HOUR.as_millis() as f64).round() as i64
}

pub(crate) fn millis(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// Writes a file into the test's directory.
pub(crate) fn source(name: &str, text: &str) -> PathBuf {
    let path = priv_dir().unwrap().join(name);
    std::fs::write(&path, text).unwrap();
    path
}

pub(crate) fn compiled(name: &str, text: &str, flags: &[&str]) -> PathBuf {
    let source = source(name, text);
    let program = source.with_extension("");
    run(command("cc")
        .args(["-Wall", "-Wextra", "-Werror", "-o"])
        .args([&program, &source])
        .args(flags))
    .passed();
    program
}

/// Starts `subject.c`.
pub(crate) async fn in_c(flags: &[&str]) -> Peer {
    start(StartOptions::new().program(compiled("subject.c", include_str!("subject.c"), flags)))
        .await
}

pub(crate) async fn start(options: StartOptions) -> Peer {
    ct_peer!(
        options
            .clock(true)
            .input(peer::Input::Fed)
            .ready(Ready::Spawned)
    )
    .await
    .unwrap()
}

pub(crate) async fn ask(subject: &Peer, question: &str) -> Vec<i64> {
    subject.input(format!("{question}\n")).unwrap();
    answer(subject).await
}

pub(crate) async fn answer(subject: &Peer) -> Vec<i64> {
    loop {
        if let Some(numbers) = subject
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
