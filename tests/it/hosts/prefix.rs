//! A launcher that stays on this machine.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use support::logging_server::{ServerKind, check_getters_after_exits, check_reads_after_replies};
use support::{command, run, says};

use crate::checks;

/// Runs the relay in an environment with a cache of its own.
pub(crate) fn here() -> peer::Result<Host> {
    let cache = format!("XDG_CACHE_HOME={}", peer::priv_dir()?.display());
    Ok(Host::command(("env", [cache])))
}

#[peer_test(nodes = 2, on = here().unwrap())]
async fn an_argument_of_a_test_names_the_host(nodes: Nodes) {
    assert!(nodes.iter().all(|node| node.os_pid().is_none()));
}

#[peer_test]
async fn all_works_behind_a_prefix() -> peer::Result {
    checks::works(here()?).await
}

#[peer_test(strict)]
async fn reads_on_a_host_include_the_line_before_a_reply() -> peer::Result {
    check_reads_after_replies(ServerKind::Program, Some(here()?)).await?;
    check_reads_after_replies(ServerKind::Node, Some(here()?)).await
}

#[peer_test(strict)]
async fn the_getters_know_of_an_earlier_exit_on_a_host() -> peer::Result {
    check_getters_after_exits(Some(here()?)).await
}

#[peer_test]
async fn an_empty_input_on_a_host_is_dev_null() -> peer::Result {
    let program =
        ct_peer!({ on: here()?, program: ("sh", ["-c", "[ /dev/stdin -ef /dev/null ]"]) }).await?;
    assert_eq!(program.gone().await, Reason::Exited(0));
    Ok(())
}

#[remote]
fn abort() {
    std::process::abort()
}
const ABORT_LINE: u32 = line!() - 2;

#[peer_test]
async fn a_crash_on_a_host_has_its_line() -> peer::Result {
    a_crash_has_its_line(here()?).await
}

pub(crate) async fn a_crash_has_its_line(host: Host) -> peer::Result {
    let node = ct_peer!({ on: host }).await?;
    let error = node
        .call(abort, ())
        .timeout(Duration::from_secs(30))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains(&format!("(SIGABRT) at tests/hosts/prefix.rs:{ABORT_LINE}:")),
        "{error}"
    );
    Ok(())
}

#[peer_test]
#[ignore = "run by `a_bundle_has_the_files_of_a_host`"]
async fn driven_files() -> peer::Result {
    let script = "mkdir data; echo 7 >data/a:b; seq 300000 >db.log; cp db.log big; echo key >.env; \
                  echo up; exec cat";
    ct_peer!({
        on: here()?,
        program: ("sh", ["-c", script]),
        own_dir: true,
        input: Input::Fed,
        ready: Ready::Line("up"),
    })
    .await?;
    panic!("no quorum")
}

#[peer_test]
async fn a_bundle_has_the_files_of_a_host() -> peer::Result {
    let mut test = command(std::env::current_exe()?);
    test.args(["--ignored", "prefix::driven_files"])
        .env("PEER_DUMP_DIR", priv_dir()?)
        .env("TMPDIR", priv_dir()?);
    let text = run(&mut test).failed().text();
    let line = text
        .lines()
        .find(|line| line.ends_with("/index.html"))
        .ok_or(&*text)?;
    let page = Path::new(line.trim_start_matches(|it| it != '/'));
    let files = fs::read_dir(page.with_file_name("host-files"))?
        .next()
        .ok_or("no node")??
        .path();
    assert_eq!(fs::read_to_string(files.join("data/a%3Ab"))?, "7\n");
    assert!(fs::read_to_string(files.join("db.log"))?.ends_with("\n300000\n"));
    assert_eq!(fs::read_dir(files)?.count(), 2);
    says(
        fs::read_to_string(page.with_file_name("summary.json"))?,
        &["too large", "all but the last", "may hold a secret"],
    );
    Ok(())
}
