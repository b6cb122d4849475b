//! A server on `peer-node` works as a node. `.ci/installs` also runs this file, with each kind of
//! install.

use peer::prelude::*;

const SERVER: &str = env!("CARGO_BIN_EXE_shipped");

/// The source location of the server's line with this comment.
fn line(comment: &str) -> String {
    let index = include_str!("../src/main.rs")
        .lines()
        .position(|line| line.ends_with(comment));
    format!("src/main.rs:{}:", index.expect("the comment") + 1)
}

#[peer_test]
async fn it_answers_calls_and_stops_in_order() -> peer::Result {
    let server =
        ct_peer!({ exec: SERVER, shutdown: Shutdown::Graceful(Duration::from_secs(30)) }).await?;
    let name: String = server.apply("shipped", "name", ()).await?;
    assert_eq!(name, server.node());
    server.stop().await?;
    server.wait_for_line("stopped in order").await?;
    Ok(())
}

#[peer_test]
async fn it_receives_and_sends_messages() -> peer::Result {
    let server = ct_peer!({ exec: SERVER }).await?;
    let replies = mailbox::<u32>("replies");
    server.send("numbers", 21_u32);
    // The node notes that the mailbox is not open yet.
    server
        .wait_for_line(|line: &str| line.starts_with("[peer] ") && line.contains("`numbers`"))
        .await?;
    let () = server
        .apply("shipped", "double", (replies.address(),))
        .await?;
    assert_eq!(replies.recv().await?, 42);
    assert_eq!(mailbox::<u32>("doubled").recv().await?, 42);
    Ok(())
}

#[peer_test]
async fn it_meets_the_test_at_a_barrier() -> peer::Result {
    let server = ct_peer!({ exec: SERVER }).await?;
    let met = server.apply("shipped", "meet", ());
    let arrived = std::thread::spawn(move || peer::block_on(met));
    barrier("met").await?;
    let () = arrived.join().expect("the call does not panic")?;
    Ok(())
}

#[peer_test]
async fn its_crash_has_a_line() -> peer::Result {
    let server = ct_peer!({ exec: SERVER }).await?;
    let result: Result<(), _> = server
        .apply("shipped", "abort", ())
        .timeout(peer::UNLIMITED)
        .await;
    let error = result.expect_err("it aborts").to_string();
    assert!(error.contains(&line("// aborts here")), "{error}");
    server.gone().await;
    Ok(())
}

#[test]
fn without_a_test_a_barrier_fails_at_once() {
    let output = std::process::Command::new(SERVER)
        .output()
        .expect("the server runs");
    let expected =
        "barrier `met` failed: no other participant exists: this process is not a node\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[peer_test]
#[ignore = "fails on purpose; the next test runs it"]
async fn hangs() -> peer::Result {
    let server = ct_peer!({ exec: SERVER }).await?;
    let () = server
        .apply("shipped", "wait_for_stop", ())
        .timeout(Duration::from_secs(2))
        .await?;
    Ok(())
}

#[test]
fn a_report_says_where_its_async_function_waits() {
    let mut hangs = std::process::Command::new(std::env::current_exe().expect("this executable"));
    let dumps = concat!(env!("CARGO_TARGET_TMPDIR"), "/shipped-dumps");
    let output = hangs
        .args(["--ignored", "--exact", "hangs"])
        .env("PEER_DUMP_DIR", dumps)
        .output()
        .expect("it runs");
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        !output.status.success() && report.contains(&line("// waits here")),
        "{report}"
    );
    assert!(
        !report.contains("permit"),
        "the wait for a stop is no wait for a permit: {report}"
    );
}
