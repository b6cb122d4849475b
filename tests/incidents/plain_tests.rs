//! A plain test gets one report with the same evidence, whichever way it fails. One that is slow
//! says where it waits.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use peer::block_on;
use peer::prelude::*;
use support::dumps::{below, bundles, dumping, remove_kept, text};
use support::installed::installed;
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

/// Sets a hook that runs the usual one, and then aborts.
fn abort_after_panics() {
    let usual_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        usual_hook(info);
        std::process::abort();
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
    if variable("SERVER") == "thread with an early aborting hook" {
        abort_after_panics();
    }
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
        "thread with a late aborting hook" => {
            abort_after_panics();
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

/// Asserts that the run has printed and saved `N` reports, which have the server's panic on a line
/// with `subject`. The report begins with that line if the server is a peer.
#[track_caller]
fn assert_reports<const N: usize>(ran: &Ran, folder: &Folder, subject: &str) {
    let text = ran.text();
    assert_eq!(text.matches("/index.html").count(), N, "{text}");
    assert!(!text.contains("warning (panic)"), "{text}");

    for (_, summary) in bundles::<N>(folder) {
        let cause = summary["cause"].as_str().unwrap();
        let is_peer = subject.starts_with('`');
        let mut lines = cause.lines();
        let line = lines.find(|line| is_peer || line.contains(subject));
        let panicked = format!("panicked at {}", file!());
        says(line.unwrap_or_default(), &[subject, &panicked]);
        assert_eq!(cause.matches(BUG).count(), 1, "{cause}");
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
fn the_panic_of_a_thread_has_a_bundle_if_its_hook_aborts() {
    for server in [
        "thread with an early aborting hook",
        "thread with a late aborting hook",
    ] {
        let folder = Folder::new();
        let ran = run(tests(&["forms::panics"], &folder).env("SERVER", server));
        assert_eq!(ran.code, None, "{}", ran.text());

        let [(_, summary)] = bundles(&folder);
        says(&summary["cause"], &["thread `queue`", BUG]);
        remove_kept(&summary);
    }
}

/// Lets a thread panic, and waits for its end.
fn panic_on_a_thread(message: &'static str) {
    let thread = std::thread::spawn(move || panic!("{message}"));
    thread.join().unwrap_err();
}

/// Survives one panic. The hook of the next one exits or aborts, as the variable `END` says.
#[test]
#[ignore = "run by another test"]
fn ends_at_its_second_panic() {
    priv_dir().unwrap();
    panic_on_a_thread("a harmless bug");
    match &*variable("END") {
        "exit" => exit_after_panics(),
        _ => abort_after_panics(),
    }
    panic_on_a_thread(BUG);
}

#[test]
fn the_panic_that_ends_the_process_is_the_headline() {
    for end in ["exit", "abort"] {
        let folder = Folder::new();
        run(tests(&["ends_at_its_second_panic"], &folder).env("END", end));

        let [(_, summary)] = bundles(&folder);
        says(&summary["headline"], &[BUG]);
        says(&summary["cause"], &["a harmless bug"]);
        remove_kept(&summary);
    }
}

#[test]
#[ignore = "run by another test"]
fn exits_after_many_panics() {
    priv_dir().unwrap();
    for message in ["one", "two", "three", "four", "five", "six"] {
        panic_on_a_thread(message);
    }
    exit_after_panics();
    panic_on_a_thread(BUG);
}

#[test]
fn the_panic_that_exits_is_the_headline_after_many_others() {
    let folder = Folder::new();
    run(&mut tests(&["exits_after_many_panics"], &folder));

    let [(_, summary)] = bundles(&folder);
    says(&summary["headline"], &[BUG]);
    remove_kept(&summary);
}

/// Libtest runs this after [`outlasts_a_panic`], because of its name.
#[test]
#[ignore = "run by another test"]
fn then_aborts() {
    abort_after_panics();
    priv_dir().unwrap();
    panic_on_a_thread("the last bug");
}

#[test]
fn an_abort_leaves_no_bundle_of_a_test_that_has_passed() {
    let folder = Folder::new();
    let mut both = tests(&["outlasts_a_panic", "then_aborts"], &folder);
    let ran = run(both.arg("--test-threads=1").env("SERVER", "thread"));
    assert_eq!(ran.code, None, "{}", ran.text());

    let [(_, summary)] = bundles(&folder);
    says(&summary["headline"], &["the last bug"]);
    remove_kept(&summary);
}

#[peer::shared]
async fn shared_server() -> peer::Result<u16> {
    Ok(ct_peer!().await?.call(serve_on_a_thread, ()).await?)
}

/// Makes its shared server panic. Then a panic aborts the process, on the thread in `THREAD`.
#[tokio::test]
#[ignore = "run by another test"]
async fn aborts_beside_a_shared_server() {
    priv_dir().unwrap();
    ask(shared_server().await.unwrap()).unwrap_err();
    abort_after_panics();
    if variable("THREAD") == "other" {
        panic_on_a_thread("a client's bug");
    }
    panic!("a client's bug");
}

#[test]
fn only_the_panic_of_the_test_itself_inspects_a_shared_server() {
    for (thread, is_inspected) in [("own", true), ("other", false)] {
        let folder = Folder::new();
        let mut test = tests(&["aborts_beside_a_shared_server"], &folder);
        run(test.env("THREAD", thread));

        let [(_, summary)] = bundles(&folder);
        let cause = summary["cause"].as_str().unwrap();
        says(cause, &["a client's bug"]);
        assert_eq!(cause.contains(BUG), is_inspected, "{cause}");
        remove_kept(&summary);
    }
}

static LOCK: Mutex<()> = Mutex::new(());

#[remote]
fn take_lock() {
    wait_behind_object();
}

#[inline(never)]
fn wait_behind_object() {
    io::stdout().write_all(b"waiting\n").unwrap();
    drop(LOCK.lock());
}

#[tokio::test]
#[ignore = "run by another test"]
async fn gives_up_while_its_object_holds_a_lock() -> Result<(), Box<dyn std::error::Error>> {
    let node = ct_peer!().await?;
    let _guard = node.hold((), async |()| Ok(LOCK.lock().unwrap())).await?;
    node.cast(take_lock, ());
    node.wait_for_line("waiting").await?;
    Err("no reply".into())
}

#[test]
fn the_stacks_of_a_hidden_error_precede_the_drops_of_objects() {
    if !peer_inspect::CAN_INSPECT {
        peer::skip("this build cannot read stacks");
    }
    let folder = Folder::new();
    run(&mut tests(
        &["gives_up_while_its_object_holds_a_lock"],
        &folder,
    ))
    .failed();

    let [(bundle, _)] = bundles(&folder);
    let files = below(&bundle);
    let has_wait = |file| text(file).contains("wait_behind_object");
    assert!(files.iter().any(has_wait), "{files:?}");
}

#[peer_test(timetrap = "off")]
async fn the_panic_of_a_task_has_one_report_in_a_stripped_executable() {
    let folder = Folder::new();
    let stripped = folder.path("stripped");
    let mut strip = Command::new(installed("strip", "binutils"));
    strip.arg(std::env::current_exe().unwrap());
    assert!(strip.arg("-o").arg(&stripped).status().unwrap().success());

    let mut test = dumping(command(stripped), &folder);
    test.args(["--ignored", "--exact", &test_name(module_path!(), FORMS[0])]);
    let ran = run(test.env("SERVER", "task")).failed();
    assert_reports::<1>(&ran, &folder, "a task");
}

/// Lets a thread panic for each word of the variable `THREADS`, and then fails as `FAILURE` says.
#[test]
#[ignore = "run by another test"]
fn fails_after_its_threads() {
    priv_dir().unwrap();
    let mut last_result = Ok(());
    for word in variable("THREADS").split(' ').map(str::to_owned) {
        last_result = std::thread::spawn(move || panic!("the {word} bug")).join();
    }

    if variable("FAILURE") == "join" {
        last_result.unwrap();
    }
    panic!("the wrong sum");
}

/// Returns the headline and the cause of [`fails_after_its_threads`].
fn headline_and_cause(threads: &str, failure: &str) -> (String, String) {
    let folder = Folder::new();
    let mut test = tests(&["fails_after_its_threads"], &folder);
    run(test.env("THREADS", threads).env("FAILURE", failure)).failed();

    let [(_, summary)] = bundles(&folder);
    remove_kept(&summary);
    let field = |name: &str| summary[name].as_str().unwrap().to_owned();
    (field("headline"), field("cause"))
}

#[test]
fn the_panic_of_a_thread_follows_the_failure_of_its_test() {
    let (headline, cause) = headline_and_cause("first", "own");
    assert!(headline.ends_with("the wrong sum"), "{headline}");
    assert!(!headline.contains("the first bug"), "{headline}");
    says(cause, &["the wrong sum", "the first bug"]);
}

#[test]
fn a_joined_panic_is_the_headline_only_if_there_is_no_other() {
    let (headline, _) = headline_and_cause("first", "join");
    says(headline, &["the first bug"]);

    let (headline, cause) = headline_and_cause("first second", "join");
    assert!(!headline.contains(" bug"), "{headline}");
    says(cause, &["the first bug", "the second bug"]);
}

/// Ends as the variable `END` says, once the directory `DATA` is missing.
#[test]
#[ignore = "run by another test"]
#[expect(clippy::disallowed_methods, reason = "a server that polls and exits")]
fn directory_daemon() {
    exit_after_panics();
    let port: u16 = variable("PORT").parse().unwrap();
    let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    writeln!(io::stdout(), "listening").unwrap();

    let data = PathBuf::from(variable("DATA"));
    while data.exists() {
        std::thread::sleep(Duration::from_millis(1));
    }
    match &*variable("END") {
        "exit" => std::process::exit(1),
        "abort" => std::process::abort(),
        _ => panic!("{BUG}"),
    }
}

/// Starts [`directory_daemon`], and returns a connection that closes when it ends.
fn start_directory_daemon(data: &Path) -> TcpStream {
    let port = free_port().unwrap();
    let mut daemon = Command::new(std::env::current_exe().unwrap());
    let name = test_name(module_path!(), "directory_daemon");
    daemon.args(["--ignored", "--exact", "--nocapture", &name]);
    daemon.env("PORT", port.to_string()).env("DATA", data);
    let options = StartOptions::from(&daemon).ready(Ready::Line("listening"));
    block_on(peer::start_link(options)).unwrap();
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap()
}

/// Removes the daemon's directory during the test or after it, as the variable `WHEN` says.
#[test]
#[ignore = "run by another test"]
fn loses_a_directory() {
    let data = priv_dir().unwrap().join("data");
    std::fs::create_dir(&data).unwrap();
    let mut connection = start_directory_daemon(&data);
    let mut end_daemon = move || {
        std::fs::remove_dir(&data).unwrap();
        connection.read_exact(&mut [0]).unwrap_err();
    };
    if variable("WHEN") == "during" {
        return end_daemon();
    }

    let test_thread = std::fs::canonicalize("/proc/thread-self").unwrap();
    let (locked, has_locked) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        // The process cannot exit until libtest has printed the result.
        let _stdout = io::stdout().lock();
        locked.send(()).unwrap();
        while test_thread.exists() {
            std::thread::yield_now();
        }
        end_daemon();
    });
    has_locked.recv().unwrap();
}

#[test]
fn a_peer_that_fails_between_the_end_of_its_test_and_the_exit_fails_no_run() {
    for end in ["exit", "abort", "panic"] {
        let folder = Folder::new();
        let mut test = tests(&["loses_a_directory"], &folder);
        test.env("END", end);
        run(test.env("WHEN", "after")).passed();

        run(test.env("WHEN", "during")).failed();
        let [(_, summary)] = bundles(&folder);
        remove_kept(&summary);
    }
}

#[test]
#[ignore = "run by another test"]
fn outlasts_a_panic() {
    ask(block_on(start_server())).unwrap_err();
}

#[test]
fn the_panic_of_a_thread_leaves_nothing_in_a_passing_run() {
    let folder = Folder::new();
    let dumps = folder.path("dumps");
    let mut test = tests(&["outlasts_a_panic"], &folder);
    run(test.env("SERVER", "thread")).passed();
    assert!(!dumps.exists());

    // The user's own directory stays.
    std::fs::create_dir(&dumps).unwrap();
    run(&mut test).passed();
    assert_eq!(std::fs::read_dir(dumps).unwrap().count(), 0);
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
