//! A plain test gets one report with the same first cause, whichever way it fails. One that is slow
//! says where it waits.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::Command;

use peer::block_on;
use peer::prelude::*;
use support::dumps::{bundles, dumping, remove_kept};
use support::wording::STILL_RUNNING;
use support::{DEADLINE, Folder, Ran, command, run, says, test_name, variable};

/// The message of the server's panic.
const BUG: &str = "the queue is corrupt";

/// The ways in which a test of this file fails.
const FORMS: [&str; 5] = [
    "forms::panics",
    "forms::returns_a_failure",
    "forms::returns_a_boxed_error",
    "forms::returns_anyhow",
    "forms::returns_an_io_error",
];

fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

fn panic_at_first_request(listener: &TcpListener) {
    let _connection = listener.accept().unwrap();
    panic!("{BUG}");
}

#[expect(clippy::disallowed_methods, reason = "many daemons do this")]
fn exit_after_panics() {
    let usual_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        usual_hook(info);
        std::process::exit(1);
    }));
}

#[remote]
fn serve_on_a_thread() -> u16 {
    let (listener, port) = listen();
    let thread = std::thread::Builder::new().name("queue".to_owned());
    let serve = move || panic_at_first_request(&listener);
    thread.spawn(serve).unwrap();
    port
}

#[test]
#[ignore = "run by another test"]
fn daemon() {
    exit_after_panics();
    let port: u16 = variable("PORT").parse().unwrap();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    writeln!(io::stdout(), "listening").unwrap();
    panic_at_first_request(&listener);
}

/// Starts the server that the variable `SERVER` names, and returns its port.
async fn start_server() -> u16 {
    // A test with nothing but threads would get no report.
    priv_dir().unwrap();
    match &*variable("SERVER") {
        "daemon" => {
            let port = free_port().unwrap();
            let mut daemon = Command::new(std::env::current_exe().unwrap());
            let name = test_name(module_path!(), "daemon");
            daemon.args(["--ignored", "--exact", "--nocapture", &name]);
            let options = StartOptions::from(daemon.env("PORT", port.to_string()));
            let start = peer::start_link(options.ready(Ready::Line("listening")));
            start.await.unwrap();
            port
        }
        "node" => {
            let node = ct_peer!().await.unwrap();
            node.call(serve_on_a_thread, ()).await.unwrap()
        }
        "task" => {
            let (listener, port) = listen();
            listener.set_nonblocking(true).unwrap();
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            tokio::spawn(async move {
                let _connection = listener.accept().await.unwrap();
                panic!("{BUG}");
            });
            port
        }
        "exiting thread" => {
            exit_after_panics();
            serve_on_a_thread()
        }
        _ => serve_on_a_thread(),
    }
}

fn ask(port: u16) -> io::Result<()> {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))?.read_exact(&mut [0])
}

async fn start_and_ask() -> io::Result<()> {
    let port = start_server().await;
    tokio::task::spawn_blocking(move || ask(port)).await?
}

mod forms {
    use super::*;

    #[tokio::test]
    #[ignore = "run by another test"]
    async fn panics() {
        start_and_ask().await.unwrap();
    }

    #[tokio::test]
    #[ignore = "run by another test"]
    async fn returns_a_failure() -> peer::Result {
        Ok(start_and_ask().await?)
    }

    #[tokio::test]
    #[ignore = "run by another test"]
    async fn returns_a_boxed_error() -> Result<(), Box<dyn std::error::Error>> {
        Ok(start_and_ask().await?)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    #[ignore = "run by another test"]
    async fn returns_anyhow() -> anyhow::Result<()> {
        Ok(start_and_ask().await?)
    }

    #[test]
    #[ignore = "run by another test"]
    fn returns_an_io_error() -> io::Result<()> {
        ask(block_on(start_server()))
    }
}

/// Returns a command that runs these tests of this file in one process, with captured output.
fn tests(names: &[&str], folder: &Folder) -> Command {
    let mut tests = dumping(command(std::env::current_exe().unwrap()), folder);
    tests.args(["--ignored", "--exact"]);
    tests.args(names.iter().map(|name| test_name(module_path!(), name)));
    tests
}

/// Asserts that the run has printed and saved `N` reports, which begin with the server's panic and
/// with `subject`.
#[track_caller]
fn assert_reports<const N: usize>(ran: &Ran, folder: &Folder, subject: &str) {
    let text = ran.text();
    assert_eq!(text.matches("/index.html").count(), N, "{text}");
    assert!(!text.contains("warning (panic)"), "{text}");

    for (_, summary) in bundles::<N>(folder) {
        let cause = summary["cause"].as_str().unwrap();
        let first_line = cause.lines().next().unwrap();
        says(first_line, &[subject, &format!("panicked at {}", file!())]);
        says(cause, &[BUG]);
        remove_kept(&summary);
    }
}

/// Runs `forms` in one process, as `cargo test` does.
#[track_caller]
fn assert_cause_together<const N: usize>(server: &str, forms: [&str; N], subject: &str) {
    let folder = Folder::new();
    let ran = run(tests(&forms, &folder).env("SERVER", server)).failed();
    assert_reports::<N>(&ran, &folder, subject);
}

/// Runs `form` as nextest does in CI.
#[track_caller]
fn assert_cause_alone(server: &str, form: &str, subject: &str) {
    let folder = Folder::new();
    let mut test = tests(&[form], &folder);
    test.arg("--nocapture").env("SERVER", server);
    test.env("NEXTEST", "1").env("PEER_STRICT", "1");
    assert_reports::<1>(&run(&mut test).failed(), &folder, subject);
}

#[test]
fn a_panic_that_ends_a_daemon_is_the_cause_in_each_form() {
    assert_cause_together("daemon", FORMS, "`incidents");
    assert_cause_alone("daemon", "forms::returns_a_boxed_error", "`incidents");
}

#[test]
fn a_panic_that_a_node_survives_is_the_cause_of_a_hidden_error() {
    assert_cause_alone("node", "forms::returns_anyhow", "`node`");
}

#[test]
fn the_panic_of_a_thread_has_one_report_in_each_form() {
    assert_cause_together("thread", FORMS, "thread `queue`");
    for form in ["forms::returns_a_failure", "forms::returns_an_io_error"] {
        assert_cause_alone("thread", form, "thread `queue`");
    }
}

#[test]
fn the_panic_of_a_task_has_one_report_in_each_form() {
    assert_cause_together("task", [FORMS[0], FORMS[1], FORMS[2]], "a task");
    assert_cause_alone("task", "forms::returns_anyhow", "thread `tokio");
}

#[test]
fn the_panic_of_a_thread_is_reported_if_its_hook_exits() {
    let folder = Folder::new();
    let ran = run(tests(&["forms::panics"], &folder).env("SERVER", "exiting thread"));
    assert_reports::<1>(&ran, &folder, "thread `queue`");
}

#[test]
#[ignore = "run by another test"]
fn outlasts_a_panic() {
    ask(block_on(start_server())).unwrap_err();
}

#[test]
fn the_panic_of_a_thread_leaves_nothing_in_a_passing_run() {
    let folder = Folder::new();
    run(tests(&["outlasts_a_panic"], &folder).env("SERVER", "thread")).passed();
    assert!(!folder.path("dumps").exists());
}

#[test]
#[ignore = "run by another test"]
fn waits_for_its_driver() -> io::Result<()> {
    priv_dir().unwrap();
    let mut driver = TcpStream::connect((Ipv4Addr::LOCALHOST, support::driver_port()))?;
    // With a time-out, a signal would make the read fail.
    driver.set_read_timeout(Some(DEADLINE))?;
    // The write tells the driver that this line is reached.
    let length = driver.write(&[0]).and_then(|_| driver.read(&mut [0]))?;
    assert_eq!(length, 0);
    Ok(())
}

/// The line of the read above.
const WAIT_LINE: u32 = line!() - 6;

/// Starts [`waits_for_its_driver`], and returns it with the connection whose end it waits for.
async fn start_waiting_test(folder: &Folder, variable: (&str, &str)) -> (Peer, TcpStream) {
    let (listener, port) = listen();
    let name = test_name(module_path!(), "waits_for_its_driver");
    let mut test = dumping(support::driven_unhurried(&name), folder);
    test.env("PEER_TEST_PORT", port.to_string())
        .envs([variable]);
    let test = peer::start_link(StartOptions::from(&test)).await.unwrap();
    let (mut connection, _) = listener.accept().unwrap();
    connection.read_exact(&mut [0]).unwrap();
    (test, connection)
}

fn wait_location() -> String {
    if !peer_inspect::CAN_INSPECT {
        peer::skip("this build cannot read stacks");
    }
    format!("{}:{WAIT_LINE}", file!())
}

#[peer_test]
async fn a_slow_test_says_where_it_waits_and_passes() -> peer::Result {
    let location = wait_location();
    let folder = Folder::new();
    let (test, connection) = start_waiting_test(&folder, ("PEER_TIMETRAP_FACTOR", "0.005")).await;
    test.wait_for_line(STILL_RUNNING).timeout(DEADLINE).await?;
    test.wait_for_line(&location).timeout(DEADLINE).await?;

    drop(connection);
    assert_eq!(test.gone().await, Reason::Exited(0));
    assert!(!folder.path("dumps").exists());
    Ok(())
}

#[peer_test]
async fn a_terminated_test_says_where_it_waited() -> peer::Result {
    let location = wait_location();
    let folder = Folder::new();
    let (test, _connection) = start_waiting_test(&folder, ("NEXTEST", "1")).await;
    test.signal(Signal::Term)?;
    test.gone().await;

    let [(_, summary)] = bundles(&folder);
    says(&summary["cause"], &[&location]);
    assert!(!summary["cause"].to_string().contains("Datagram"));
    remove_kept(&summary);
    Ok(())
}
