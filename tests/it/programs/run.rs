//! `peer::run`, which runs a tool to its end.

use std::process::Command;

use peer::prelude::*;

use super::shell;

#[test]
fn a_plain_test_gets_exactly_the_standard_output() {
    let run = peer::run(
        Command::new("sh").args(["-c", r"printf 'a\r\nb'; echo noise >&2; printf '\377'"]),
    );
    assert_eq!(peer::block_on(run).unwrap(), "a\r\nb\u{fffd}");
}

#[peer_test]
async fn a_task_gets_all_of_a_long_output() -> peer::Result {
    let output =
        tokio::spawn(async { peer::run(Command::new("printf").args(["a%05000000d", "1"])).await })
            .await??;
    assert_eq!(
        (output.len(), output.replace('0', "").as_str()),
        (5_000_001, "a1")
    );
    Ok(())
}

#[peer_test(strict)]
async fn a_handled_failure_has_the_status_and_the_output_and_leaves_no_warning() {
    let error = peer::run(Command::new("/bin/sh").args(["-c", "echo no such table >&2; exit 3"]))
        .await
        .unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Exited(3)));
    assert!(
        error.node().unwrap().starts_with("sh-") && error.to_string().contains("| no such table"),
        "{error}"
    );
    let named = peer::run(shell("exit 1", [])).await.unwrap_err();
    assert!(named.node().unwrap().starts_with("program-"), "{named}");
}

#[peer_test]
#[ignore = "another test runs it"]
async fn driven_crash() {
    peer::run(shell(&support::variable("PEER_TEST_END"), []))
        .await
        .unwrap_err();
}

#[test]
fn a_handled_crash_warns() {
    let panic = r#"printf "thread 'main' panicked at src/main.rs:1:1:\nboom\n" >&2; exit 101"#;
    for (end, shown) in [
        ("ulimit -c 0; kill -ABRT $$", "SIGABRT"),
        ("kill -9 $$", "SIGKILL"),
        (panic, "boom"),
    ] {
        let mut test = driven!("driven_crash");
        support::run(test.env("PEER_TEST_END", end))
            .passed()
            .says(&[shown]);
        support::run(test.env("PEER_STRICT", "1")).failed();
    }
}

#[peer_test(strict)]
async fn a_dropped_run_kills_its_tool() -> peer::Result {
    let file = peer::priv_dir()?.join("pid");
    let pid = || {
        std::fs::read_to_string(&file)
            .ok()
            .filter(|pid| pid.ends_with('\n'))
    };
    let pid = tokio::select! {
        ended = peer::run(shell("echo $$ >$1; exec sleep 1000", [file.to_str().unwrap()])) => panic!("{ended:?}"),
        pid = eventually(peer::UNLIMITED, async || pid()) => pid?,
    };
    eventually(peer::UNLIMITED, async || {
        peer::run(shell("! kill -0 $1", [pid.trim()])).await
    })
    .await?;
    Ok(())
}

#[peer_test]
async fn options_that_cannot_apply_are_refused_by_name() {
    let (ready, fed) = (
        shell("", []).ready(Ready::Line("up")),
        shell("", []).input(Input::Fed),
    );
    for (options, name) in [
        (StartOptions::new(), "`program`"),
        (ready, "`ready"),
        (fed, "`input"),
    ] {
        let error = peer::run(options).await.unwrap_err();
        assert!(
            error.is_bad_option() && error.to_string().contains(name),
            "{error}"
        );
    }
}
