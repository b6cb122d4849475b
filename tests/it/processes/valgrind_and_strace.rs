//! A test executable under valgrind and strace.

use peer::prelude::*;
use support::installed::installed;
use support::*;

#[remote]
fn preloaded() -> Option<String> {
    std::env::var("LD_PRELOAD").ok()
}

#[peer_test(timetrap = "off")]
#[ignore = "run by the tests of this file"]
async fn driven() -> peer::Result {
    let node = peer::start_link(crate::patient(StartOptions::new())).await?;
    assert_eq!(
        node.call(preloaded, ()).timeout(peer::UNLIMITED).await?,
        None
    );
    assert_eq!(
        ct_peer!({ program: "true" }).await?.gone().await,
        Reason::Exited(0)
    );
    Ok(node.stop().await?)
}

/// Runs [`driven`] under a tool, which can make it very slow.
fn under(tool: &str, arguments: &[&str]) -> Ran {
    let mut tool = command(installed(tool, tool));
    tool.args(arguments)
        .arg(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "tools::driven"]);
    run_within(10 * DEADLINE, tool.env_remove("LD_PRELOAD"))
}

#[peer_test(timetrap = "off")]
async fn peers_start_under_valgrind() {
    under("valgrind", &["--tool=none"]).passed();
    // Only a recent valgrind knows all system calls of the keeper.
    let traced = under("valgrind", &["--tool=none", "--trace-children=yes"]).text();
    assert!(
        traced.contains("1 passed") || traced.contains("cannot run under valgrind"),
        "{traced}"
    );
}

#[peer_test(timetrap = "off")]
async fn a_spawn_resets_no_signal_that_has_its_default_action() {
    let traced = under("strace", &["--follow-forks", "--trace=rt_sigaction"])
        .passed()
        .text();
    // The C library resets all signals when it spawns the keeper.
    assert!(
        traced.contains("rt_sigaction(") && traced.matches("rt_sigaction(SIGWINCH, {").count() <= 1,
        "{traced}"
    );
}
