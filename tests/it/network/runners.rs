//! Networks under each harness, and for an ordinary user.

use std::process::Command;

use peer::prelude::*;
use support::fixtures::{cargo, suite};
use support::installed::{installed, installed_by};
use support::*;

/// `NETWORK_ROUNDS=20` repeats the run.
fn passes_in_every_round(mut command: Command) {
    for _ in 0..std::env::var("NETWORK_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap()) {
        run(&mut command).passed().says(&["40 passed"]);
    }
}

#[peer_test(weight = 4)]
async fn mixed_tests_pass_under_our_harness() {
    passes_in_every_round(suite(
        "under_main",
        &["network::mixed::", "--shuffle", "--test-threads=40"],
    ));
}

#[peer_test(weight = 4)]
async fn mixed_tests_pass_under_libtest() {
    passes_in_every_round(suite(
        "under_libtest",
        &["network::mixed::", "--test-threads=40"],
    ));
}

#[peer_test(weight = 4)]
async fn mixed_tests_pass_under_nextest() {
    installed_by("cargo-nextest", "cargo install cargo-nextest --locked");
    passes_in_every_round(cargo(
        &["nextest", "run", "network::mixed::"],
        &["under_libtest"],
    ));
}

#[peer_test]
async fn either_kind_of_test_may_start_the_shared_runtime() {
    for (first, filter) in [
        ("network::mixed::a::networked", "on"),
        ("network::mixed::a::plain", "on"),
        ("network::mixed::a::networked", "off"),
    ] {
        let mut in_order = suite(
            "under_libtest",
            &[
                "--test-threads=1",
                first,
                "network::mixed::b::",
                "network::mixed::c::",
            ],
        );
        run(in_order.env("PEER_NET_FILTER", filter))
            .passed()
            .says(&["5 passed"]);
    }
}

#[peer_test(weight = 4)]
async fn real_servers_work_for_an_ordinary_user() -> peer::Result {
    if !rustix::process::geteuid().is_root() {
        skip("all other tests run as an ordinary user");
    }
    // That user cannot enter the directories of root.
    let (folder, etcd) = (Folder::new(), crate::network::etcd::program);
    for (name, program) in [
        ("tests", std::env::current_exe()?),
        ("etcd", etcd("etcd")),
        ("etcdctl", etcd("etcdctl")),
    ] {
        copy_program(&program, &folder.path(name));
    }
    let (home, mut tests) = (folder.path(""), command(installed("setpriv", "util-linux")));
    std::os::unix::fs::chown(&home, Some(1), Some(1))?;
    tests.args([
        "--reuid=1",
        "--regid=1",
        "--clear-groups",
        "./tests",
        "network::etcd::",
        "network::redis::",
        "network::postgres::",
        "network::clients::",
    ]);
    tests
        .current_dir(&home)
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| name == "PEER_FAIL_ON_SKIP"));
    // The members of etcd must not use it.
    let proxy = std::net::TcpListener::bind("127.0.0.1:0")?;
    tests.env("HTTP_PROXY", format!("http://{}", proxy.local_addr()?));
    tests
        .env("PATH", format!("{}:/usr/bin:/bin", home.display()))
        .env("PEER_JOBS", "16")
        .env(fixtures::ALREADY_BUILT, "1");
    run(tests.envs(["HOME", "TMPDIR", "XDG_RUNTIME_DIR"].map(|name| (name, &home))))
        .passed()
        .says(&["running 13 tests"]);
    Ok(())
}
