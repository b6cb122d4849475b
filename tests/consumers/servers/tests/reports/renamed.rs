//! Servers in whose executables private names of libraries are renamed, as a new release of a
//! library might do.

use std::env::var;
use std::process::Command;

use peer::prelude::*;

use crate::clients::{IMPATIENT, Server};
use crate::report::Report;

#[peer_test]
#[ignore = "fails; run by the other tests"]
async fn run() -> peer::Result {
    let (program, port) = (var("PROGRAM")?, peer::free_port()?);
    let (server, bug, operation) = match program.ends_with("shop") {
        true => (Server::Shop, "lock_order", "order"),
        false => (Server::Queue, "read_then_write", "reload"),
    };
    ct_peer!({
        program: program,
        args: [port.to_string()],
        env: [("BUG", bug)],
        ready: Ready::Tcp(port),
    })
    .await?;
    server.request(port, operation, IMPATIENT).await
}

/// Runs a deadlocked copy of `program`. In it, the last letter of each of `names` is replaced
/// wherever the name occurs.
fn renamed(program: &str, names: &[&str]) -> Report {
    let copy = priv_dir()
        .unwrap()
        .join(program.rsplit('/').next().unwrap());
    let script: String = names
        .iter()
        .map(|name| format!("s/{name}/{}Z/g;", &name[..name.len() - 1]))
        .collect();
    // A child process writes the file, so that no other child of this process inherits a descriptor
    // for writing it.
    let patch = r#"LC_ALL=C sed "$0" "$1" >"$2" && chmod +x "$2""#;
    assert!(
        Command::new("sh")
            .args(["-c", patch, &script, program])
            .arg(&copy)
            .status()
            .unwrap()
            .success()
    );
    Report::of_unknown_libraries(module_path!(), &[("PROGRAM", copy.to_str().unwrap())])
}

#[track_caller]
fn lacks(report: &Report, what: &str, path: &str) {
    let library = path.split("::").next().unwrap();
    report.says(&format!(
        "{what}: `peer` does not recognise this version of {library}, in which `{path}` has changed"
    ));
}

/// The runs write their bundles to the same folder, so they are one test.
#[test]
fn a_report_names_the_library_that_it_does_not_recognise() {
    let (shop, queue) = (env!("CARGO_BIN_EXE_webshop"), env!("CARGO_BIN_EXE_queue"));
    let (waits, requests) = (
        "waits of async tasks may be missing",
        "the paths of requests may be missing",
    );

    let report = renamed(shop, &["7runtime4task3raw4poll", "7runtime9scheduler"]);
    lacks(
        &report,
        "async tasks are missing",
        "tokio::runtime::task::raw::poll",
    );
    lacks(
        &report,
        "threads that block an async runtime may be missing",
        "tokio::runtime::scheduler",
    );

    let report = renamed(shop, &["Dispatcher", "Acquire", "tail_position"]);
    lacks(&report, requests, "hyper::proto::h1::dispatch::Dispatcher");
    lacks(&report, waits, "tokio::sync::batch_semaphore::Acquire");
    lacks(&report, waits, "tokio::sync::mpsc::chan::Chan");

    let report = renamed(queue, &["H2Stream", "OpaqueStreamRef", "batch_semaphore"]);
    lacks(&report, requests, "hyper::proto::h2::server::H2Stream");
    lacks(
        &report,
        requests,
        "h2::proto::streams::streams::OpaqueStreamRef",
    );
    lacks(&report, waits, "tokio::sync::batch_semaphore::Semaphore");
}
