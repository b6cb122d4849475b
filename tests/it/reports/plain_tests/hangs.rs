//! A plain test that takes long, or that its runner or its time limit ends, says where it waits.

use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::installed::skip_unavailable;
use support::wording::STILL_RUNNING;
use support::{DEADLINE, Folder, Harness, Lifeline, root, run, says, test_name};

use super::{only_summary, subjects};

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
    for text in [STILL_RUNNING, &location, "PEER_PLAIN_TIMETRAP"] {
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

#[peer_test]
async fn a_time_limit_ends_the_run_after_the_report() -> peer::Result {
    let location = wait_location();
    let folder = Folder::new();
    let test = start_waiting_test(&folder, "PEER_PLAIN_TIMETRAP", "2s").await;
    assert_eq!(test.process.gone().await, Reason::Exited(101));

    says(&only_summary(&folder)["cause"], &[STILL_RUNNING, &location]);
    Ok(())
}

#[peer_test]
fn a_time_limit_interrupts_the_other_tests_and_leaves_no_peer() {
    let folder = Folder::new();
    let lifeline = Lifeline::new();
    let names = ["hangs::hangs_beside_a_node", "hangs::runs_beside_the_hang"];
    let mut tests = subjects(&names, &folder);
    tests
        .arg("--test-threads=2")
        .env("PEER_TEST_PORT", lifeline.port().to_string())
        .env("PEER_PLAIN_TIMETRAP", "10s");

    let ran = run(&mut tests).failed();
    lifeline.held().ended();
    ran.says(&["PEER_PLAIN_TIMETRAP", names[0], names[1]]);
    ran.says(&["rerun: PEER_PLAIN_TIMETRAP=10s "]);
    assert!(!ran.text().contains("process::exit"), "{}", ran.text());
    bundles::<2>(&folder);
}

#[peer_test]
fn two_tests_that_time_out_together_end_the_run_once() {
    let folder = Folder::new();
    let mut tests = subjects(&["hangs::hangs_alone", "hangs::hangs_likewise"], &folder);
    tests
        .arg("--test-threads=2")
        .env("PEER_PLAIN_TIMETRAP", "2s");

    let ran = run(&mut tests).failed();
    assert_eq!(ran.code, Some(101), "{}", ran.text());
    let endings = ran.text().matches("so the run fails and ends here").count();
    assert_eq!(endings, 1, "{}", ran.text());
}

/// With this factor, the first inspection begins after 0.3 s, and the limit is 3 s.
#[peer_test(timetrap = "10m")]
#[ignore = "slow: the blocked report has three minutes"]
async fn a_time_limit_ends_the_run_although_an_inspection_is_blocked() -> peer::Result {
    let folder = Folder::new();
    let name = test_name(module_path!(), "hangs_with_stderr_locked");
    let mut test = dumping(Harness::Libtest.subject_without_limit(&name), &folder);
    test.env("PEER_TIMETRAP_FACTOR", "0.005")
        .env("PEER_PLAIN_TIMETRAP", "10m");

    let process = peer::start_link(StartOptions::from(&test)).await?;
    assert_eq!(process.gone().await, Reason::Exited(101));
    Ok(())
}

#[peer_test]
fn a_time_limit_must_be_valid_and_does_not_disturb_a_pass() {
    let folder = Folder::new();
    let mut test = subjects(&["hangs::passes"], &folder);
    for limit in ["1h", "off"] {
        run(test.env("PEER_PLAIN_TIMETRAP", limit)).passed();
    }

    let ran = run(test.env("PEER_PLAIN_TIMETRAP", "soon")).failed();
    ran.says(&["PEER_PLAIN_TIMETRAP", "soon"]);
}
