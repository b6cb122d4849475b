//! The suites in `examples/mydb`, which test a Rust server from Common Test and from ExUnit.

use std::fs;
use std::process::Command;

use peer::erlang;
use peer::prelude::*;
use support::installed::installed;
use support::{fixtures, root, says};

#[peer_test(timetrap = "2m", leaks = "report")]
async fn the_common_test_suite_passes() -> peer::Result {
    let mut ct_run = Command::new(installed("ct_run", "erlang-common-test"));
    // `ct_run` writes the compiled suite beside its source.
    let directory = peer::priv_dir()?;
    fs::copy(
        root().join("examples/mydb/mydb_SUITE.erl"),
        directory.join("mydb_SUITE.erl"),
    )?;
    // The suite uses the EPMD of this node, which ends with the test.
    let node = erlang::node().start().await?;

    ct_run
        .args(["-noinput", "-sname", "test@localhost"])
        .args(["-suite", "mydb_SUITE", "-start_epmd", "false"])
        .current_dir(&directory)
        .env("HOME", &directory)
        .env("ERL_EPMD_PORT", node.epmd_port().to_string())
        .env("MYDB", fixtures::executable("mydb"));
    let output = peer::run(ct_run).await?;

    says(&output, &["4 ok, 0 failed of 4 test cases"]);
    Ok(())
}

#[peer_test(timetrap = "2m", leaks = "report")]
async fn the_exunit_test_passes() -> peer::Result {
    let mut elixir = Command::new(installed("elixir", "elixir"));
    elixir
        .arg(root().join("examples/mydb/mydb_test.exs"))
        .env("MYDB", fixtures::executable("mydb"));
    let output = peer::run(elixir).await?;

    says(&output, &["1 test, 0 failures"]);
    Ok(())
}
