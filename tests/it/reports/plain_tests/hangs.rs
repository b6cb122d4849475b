//! A plain test that takes long, or that its runner terminates, says where it waits.

use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;
use support::dumps::{dumping, text};
use support::installed::skip_unavailable;
use support::wording::STILL_RUNNING;
use support::{DEADLINE, Folder, Harness, root, says, test_name};

use super::only_summary;

/// A subject that waits until its connection is closed.
struct WaitingTest {
    process: Peer,
    connection: TcpStream,
}

async fn start_waiting_test(folder: &Folder, variable: &str, value: &str) -> WaitingTest {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();

    let name = test_name(module_path!(), "waits_for_its_driver");
    let mut test = dumping(Harness::Libtest.subject_without_limit(&name), folder);
    test.env("PEER_TEST_PORT", port.to_string())
        .env(variable, value);
    let process = peer::start_link(StartOptions::from(&test)).await.unwrap();

    let (mut connection, _) = listener.accept().unwrap();
    connection.read_exact(&mut [0]).unwrap();
    WaitingTest {
        process,
        connection,
    }
}

/// Returns the source location at which the subject waits. Skips the test if no report can show it.
fn wait_location() -> String {
    const FILE: &str = "tests/fixtures/under_libtest/reports/plain_tests/hangs.rs";

    if !peer_inspect::CAN_INSPECT {
        skip_unavailable("this build cannot read stacks");
    }
    let source = text(root().join(FILE));
    let index = source.lines().position(|line| line.ends_with("// <- wait"));
    format!("{FILE}:{}", index.unwrap() + 1)
}

#[peer_test]
async fn a_slow_test_says_where_it_waits_and_passes() -> peer::Result {
    let location = wait_location();
    let folder = Folder::new();
    let test = start_waiting_test(&folder, "PEER_TIMETRAP_FACTOR", "0.005").await;
    for text in [STILL_RUNNING, &location] {
        test.process.wait_for_line(text).timeout(DEADLINE).await?;
    }

    drop(test.connection);
    assert_eq!(test.process.gone().await, Reason::Exited(0));
    assert!(!folder.path("dumps").exists());
    Ok(())
}

#[peer_test]
async fn a_terminated_test_says_where_it_waited() -> peer::Result {
    let location = wait_location();
    let folder = Folder::new();
    let test = start_waiting_test(&folder, "NEXTEST", "1").await;
    test.process.signal(Signal::Term)?;
    test.process.gone().await;

    let cause = only_summary(&folder)["cause"].to_string();
    says(&cause, &[&location]);
    assert!(!cause.contains("Datagram"), "{cause}");
    Ok(())
}
