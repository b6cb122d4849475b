//! A launcher that stays on this machine.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use support::hosts::local_host;
use support::logging_server::{ServerKind, check_getters_after_exits, check_reads_after_replies};
use support::{run, says, under_main};

use super::subjects::assert_passes;

#[peer_test(nodes = 2, on = local_host().unwrap())]
async fn an_argument_of_a_test_names_the_host(nodes: Nodes) {
    for node in &nodes {
        assert_eq!(node.os_pid(), None, "only a node without a host has one");
    }
}

#[peer_test]
fn all_works_behind_a_prefix() {
    assert_passes(under_main!("all_works"));
}

#[peer_test(strict)]
async fn reads_on_a_host_include_the_line_before_a_reply() -> peer::Result {
    check_reads_after_replies(ServerKind::Program, Some(local_host()?)).await?;
    check_reads_after_replies(ServerKind::Node, Some(local_host()?)).await
}

#[peer_test(strict)]
async fn the_getters_know_of_an_earlier_exit_on_a_host() -> peer::Result {
    check_getters_after_exits(Some(local_host()?)).await
}

#[peer_test]
async fn an_empty_input_on_a_host_is_dev_null() -> peer::Result {
    let compare = ("sh", ["-c", "[ /dev/stdin -ef /dev/null ]"]);
    let program = ct_peer!({ on: local_host()?, program: compare }).await?;
    assert_eq!(program.gone().await, Reason::Exited(0));
    Ok(())
}

#[peer_test]
fn a_crash_on_a_host_has_its_line() {
    assert_passes(under_main!("a_crash_has_its_line"));
}

#[peer_test]
fn a_bundle_has_the_files_of_a_host() -> peer::Result {
    let mut subject = under_main!("fails_with_files_on_a_host");
    subject
        .env("PEER_DUMP_DIR", priv_dir()?)
        .env("TMPDIR", priv_dir()?);
    let text = run(&mut subject).failed().text();

    let line = text.lines().find(|line| line.ends_with("/index.html"));
    let page = line.ok_or(&*text)?.trim_start_matches(|it| it != '/');
    let bundle = Path::new(page).parent().unwrap();
    let mut nodes = fs::read_dir(bundle.join("host-files"))?;
    let files = nodes.next().ok_or("no node")??.path();

    assert_eq!(fs::read_to_string(files.join("data/a%3Ab"))?, "7\n");
    assert!(fs::read_to_string(files.join("db.log"))?.ends_with("\n300000\n"));
    assert_eq!(fs::read_dir(files)?.count(), 2);
    says(
        fs::read_to_string(bundle.join("summary.json"))?,
        &["too large", "all but the last", "may hold a secret"],
    );
    Ok(())
}
