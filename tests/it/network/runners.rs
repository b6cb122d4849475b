//! Networks under each harness, and for an ordinary user.

use std::net::TcpListener;
use std::process::Command;

use peer::prelude::*;
use support::fixtures::{ALREADY_BUILT, cargo, suite};
use support::installed::{installed, installed_by};
use support::{Folder, Harness, command, copy_program, run};

use super::etcd::etcd_program;

/// The filter for 20 subjects with a network, and 20 without.
const MIXED: &str = "network::mixed::";

/// `NETWORK_ROUNDS=20` repeats the run.
fn assert_passes_in_every_round(mut command: Command) {
    let rounds = std::env::var("NETWORK_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    for _ in 0..rounds {
        run(&mut command).passed().says(&["40 passed"]);
    }
}

#[peer_test(weight = 4)]
async fn mixed_tests_pass_under_our_harness() {
    let arguments = [MIXED, "--shuffle", "--test-threads=40"];
    assert_passes_in_every_round(suite(Harness::Main.target(), &arguments));
}

#[peer_test(weight = 4)]
async fn mixed_tests_pass_under_libtest() {
    let arguments = [MIXED, "--test-threads=40"];
    assert_passes_in_every_round(suite(Harness::Libtest.target(), &arguments));
}

#[peer_test(weight = 4)]
async fn mixed_tests_pass_under_nextest() {
    installed_by("cargo-nextest", "cargo install cargo-nextest --locked");
    let nextest = cargo(&["nextest", "run", MIXED], &[Harness::Libtest.target()]);
    assert_passes_in_every_round(nextest);
}

#[peer_test]
async fn either_kind_of_test_may_start_the_shared_runtime() {
    for (first_test, net_filter) in [
        ("a::networked", "on"),
        ("a::plain", "on"),
        ("a::networked", "off"),
    ] {
        // With one thread, libtest runs its tests in alphabetical order.
        let mut tests = suite(Harness::Libtest.target(), &["--test-threads=1"]);
        tests
            .args([first_test, "b::", "c::"].map(|name| format!("{MIXED}{name}")))
            .env("PEER_NET_FILTER", net_filter);
        run(&mut tests).passed().says(&["5 passed"]);
    }
}

#[peer_test(weight = 4)]
async fn real_servers_work_for_an_ordinary_user() -> peer::Result {
    if !rustix::process::geteuid().is_root() {
        skip("all other tests run as an ordinary user");
    }

    // That user cannot enter the directories of root, so it gets copies of the programs.
    let folder = Folder::new();
    let home = folder.path("");
    copy_program(&std::env::current_exe()?, &home.join("tests"));
    for name in ["etcd", "etcdctl"] {
        copy_program(&etcd_program(name), &home.join(name));
    }
    std::os::unix::fs::chown(&home, Some(1), Some(1))?;

    let modules = ["etcd", "redis", "postgres", "clients"];
    let mut tests = command(installed("setpriv", "util-linux"));
    tests
        .args(["--reuid=1", "--regid=1", "--clear-groups", "./tests"])
        .args(modules.map(|module| format!("network::{module}::")))
        .current_dir(&home)
        .env_clear()
        .envs(["HOME", "TMPDIR", "XDG_RUNTIME_DIR"].map(|name| (name, &home)))
        .env("PATH", format!("{}:/usr/bin:/bin", home.display()))
        .env("PEER_JOBS", "16")
        .env(ALREADY_BUILT, "1");
    if let Some(value) = std::env::var_os("PEER_FAIL_ON_SKIP") {
        tests.env("PEER_FAIL_ON_SKIP", value);
    }

    // This proxy never answers. The members of etcd must reach each other without it.
    let proxy = TcpListener::bind("127.0.0.1:0")?;
    tests.env("HTTP_PROXY", format!("http://{}", proxy.local_addr()?));

    run(&mut tests).passed().says(&["running 13 tests"]);
    Ok(())
}
