//! Strict mode, the allowing of warnings, and the warnings about ends that the test has not really
//! expected.

use std::fs::File;

use peer::Warning;
use peer::prelude::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use support::{Ran, driven, run, says, until};

use crate::book::{IncidentVerdict, mistake};
use crate::servers::sh;

#[remote]
pub(crate) fn panic_in_background() {
    std::thread::spawn(|| panic!("no quorum"))
        .join()
        .unwrap_err();
}

#[remote]
fn panic_in_call() {
    panic!("no quorum");
}

#[track_caller]
pub(crate) fn is_silent(ran: &Ran) {
    assert!(
        mistake(ran, &IncidentVerdict::Passes, false, "").is_none(),
        "{}",
        ran.text()
    );
}

#[peer_test(nodes = 1, strict)]
#[ignore = "other tests run it"]
async fn strict(nodes: Nodes) -> peer::Result {
    Ok(nodes[0].call(panic_in_background, ()).await?)
}

#[peer_test(nodes = 1, strict, allow = ["exit", "panic"])]
#[ignore = "other tests run it"]
async fn allowing(nodes: Nodes) -> peer::Result {
    Ok(nodes[0].call(panic_in_background, ()).await?)
}

#[tokio::test]
#[ignore = "other tests run it"]
async fn plain_allowing() -> peer::Result {
    ct_peer!().await?.call(panic_in_background, ()).await?;
    peer::allow(Warning::Panic);
    Ok(())
}

#[peer_group(strict)]
mod group {
    use super::*;

    #[peer_test(nodes = 1)]
    #[ignore = "other tests run it"]
    async fn inheriting(nodes: Nodes) -> peer::Result {
        Ok(nodes[0].call(panic_in_background, ()).await?)
    }
}

#[peer_group]
mod sharing {
    use super::*;

    #[init_per_group]
    async fn init() -> peer::Result<Peer> {
        Ok(ct_peer!().await?)
    }

    #[peer_test(strict)]
    #[ignore = "other tests run it"]
    async fn strict(shared: &Peer) -> peer::Result {
        Ok(shared.call(panic_in_background, ()).await?)
    }

    #[peer_test(allow = "panic")]
    #[ignore = "other tests run it"]
    async fn allowing(shared: &Peer) -> peer::Result {
        Ok(shared.call(panic_in_background, ()).await?)
    }
}

#[peer_test]
fn a_warning_fails_a_strict_test_and_says_how_to_allow_it() {
    for test in ["strict", "group::inheriting", "sharing::strict"] {
        let ran = run(driven!(test).env("NEXTEST_EXECUTION_MODE", "process-per-test")).failed();
        ran.says(&[
            "tests/incidents/strict.rs",
            "no quorum",
            "strict mode",
            "allow = [\"panic\"]",
            "peer::Warning::Panic",
        ]);
        // The group fails, so only these words lead to the test.
        let names_test = ran
            .text()
            .contains("during the strict test `strict::sharing::strict`, `");
        assert_eq!(names_test, test == "sharing::strict", "{}", ran.text());
    }
}

#[peer_test]
fn an_allowed_warning_is_silent() {
    for test in ["allowing", "plain_allowing", "sharing::allowing"] {
        is_silent(&run(driven!(test)
            .env("PEER_STRICT", "1")
            .env("NEXTEST_EXECUTION_MODE", "process-per-test")));
    }
}

#[peer_test(nodes = 1, strict)]
async fn what_the_test_has_read_is_no_warning(nodes: Nodes) -> peer::Result {
    assert!(
        nodes[0]
            .call(panic_in_call, ())
            .await
            .unwrap_err()
            .is_panic()
    );
    assert!(
        ct_peer!(sh("echo no such option; exit 2").ready(Ready::Line("up")))
            .await
            .is_err()
    );
    assert_eq!(
        ct_peer!(sh("kill -SEGV $$")).await?.gone().await,
        Reason::Killed(11)
    );
    Ok(())
}

async fn crashed(script: &str) -> peer::Result<Peer> {
    let server = ct_peer!(sh(script)).await?;
    until("the crash", async || {
        format!("{server:?}").contains("Down(")
    })
    .await;
    Ok(server)
}

#[peer_test(nodes = 1)]
#[ignore = "other tests run it"]
async fn unexpected_ends(nodes: Nodes) -> peer::Result {
    assert!(
        ct_peer!(sh("kill -BUS $$").ready(Ready::Line("up")))
            .await
            .is_err()
    );
    let killed = crashed("kill -SEGV $$").await?;
    let _ = killed.kill().await;
    killed.gone().await;
    for script in ["kill -SEGV $$", "exit 139"] {
        let restarted = crashed(script).await?;
        if restarted.state() != PeerState::Running {
            restarted.restart_with(sh("exec sleep 1000")).await?;
        }
    }
    let tool = ct_peer!(sh("echo up; exit 4")).await?;
    tool.wait_for_line("up").await?;
    until("the exit", async || format!("{tool:?}").contains("Down(")).await;
    nodes[0].call(panic_in_background, ()).await?;
    nodes[0].call(panic_in_background, ()).await?;
    nodes[0].cast(support::kill_yourself, ());
    nodes[0].gone().await;
    Ok(())
}

#[peer_test]
fn an_end_that_the_test_did_not_really_expect_is_a_warning() {
    let text = run(&mut driven!("unexpected_ends")).passed().text();
    says(
        &text,
        &[
            "(SIGBUS); the test learned only that the start had failed",
            &format!("{}: up; the test neither", Reason::Exited(4)),
        ],
    );
    says(
        &text,
        &[
            "` panicked at tests/incidents/strict.rs",
            "no quorum (at least 2 times)",
        ],
    );
    assert_eq!(
        text.matches("(SIGSEGV); the test tried to end it in another way")
            .count(),
        2,
        "{text}"
    );
    says(
        &text,
        &[&format!(
            "{}; the test tried to end it in another way",
            Reason::Exited(139)
        )],
    );
}

#[peer_test]
#[ignore = "other tests run it"]
async fn without_descriptors() -> peer::Result {
    let server = ct_peer!(sh("exec sleep 1000")).await?;
    let enough = getrlimit(Resource::Nofile);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(200),
            ..enough
        },
    )?;
    let files: Vec<_> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
    server.stop().await?;
    drop(files);
    Ok(setrlimit(Resource::Nofile, enough)?)
}

#[peer_test]
fn a_look_that_failed_is_a_warning() {
    run(&mut driven!("without_descriptors"))
        .passed()
        .says(&["could not check whether", "too many open files"]);
}

#[peer_test]
async fn a_line_of_a_program_is_never_taken_for_a_note() {
    let start = ct_peer!(
        sh("echo up; echo '[peer] ERROR cannot open the log'; exit 3").ready(Ready::Line("never"))
    );
    says(
        start.await.unwrap_err(),
        &[&format!(
            "{}: [peer] ERROR cannot open the log",
            Reason::Exited(3)
        )],
    );
}
