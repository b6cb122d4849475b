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
    let program = var("PROGRAM")?;
    let port = peer::free_port()?;
    let (server, bug, operation) = if program.ends_with("shop") {
        (Server::Shop, "lock_order", "order")
    } else {
        (Server::Queue, "read_then_write", "reload")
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
fn report_with_renamed(program: &str, names: &[&str]) -> Report {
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
    let status = Command::new("sh")
        .args(["-c", patch, &script, program])
        .arg(&copy)
        .status()
        .unwrap();
    assert!(status.success(), "sed has failed");

    Report::of_unknown_libraries(module_path!(), &[("PROGRAM", copy.to_str().unwrap())])
}

/// Asserts that the report says `what` is missing, because the item at `path` has changed.
#[track_caller]
fn assert_unrecognised(report: &Report, what: &str, path: &str) {
    let library = path.split("::").next().unwrap();
    report.assert_says(&format!(
        "{what}: `peer` does not recognise this version of {library}, in which `{path}` has changed"
    ));
}

/// The runs write their bundles to the same folder, so they are one test.
#[test]
fn a_report_names_the_library_that_it_does_not_recognise() {
    let shop = env!("CARGO_BIN_EXE_webshop");
    let queue = env!("CARGO_BIN_EXE_queue");
    let waits = "waits of async tasks may be missing";
    let requests = "the paths of requests may be missing";

    let report = report_with_renamed(shop, &["7runtime4task3raw4poll", "7runtime9scheduler"]);
    assert_unrecognised(
        &report,
        "async tasks are missing",
        "tokio::runtime::task::raw::poll",
    );
    assert_unrecognised(
        &report,
        "threads that block an async runtime may be missing",
        "tokio::runtime::scheduler",
    );

    let report = report_with_renamed(shop, &["Dispatcher", "Acquire", "tail_position"]);
    assert_unrecognised(&report, requests, "hyper::proto::h1::dispatch::Dispatcher");
    assert_unrecognised(&report, waits, "tokio::sync::batch_semaphore::Acquire");
    assert_unrecognised(&report, waits, "tokio::sync::mpsc::chan::Chan");

    let report = report_with_renamed(queue, &["H2Stream", "OpaqueStreamRef", "batch_semaphore"]);
    assert_unrecognised(&report, requests, "hyper::proto::h2::server::H2Stream");
    assert_unrecognised(
        &report,
        requests,
        "h2::proto::streams::streams::OpaqueStreamRef",
    );
    assert_unrecognised(&report, waits, "tokio::sync::batch_semaphore::Semaphore");
}
