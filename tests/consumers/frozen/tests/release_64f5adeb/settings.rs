//! The flags and variables. Those of networks and of the nemesis are in their modules.

use peer::prelude::*;

use crate::support::{run, FAILED, REFUSED};

mod input {
    use super::*;

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn a_fails() {
        panic!("on purpose");
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    #[should_panic]
    async fn b_panics() {
        panic!("on purpose");
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn c_skips() {
        skip("no tape");
    }

    #[peer_test(nodes = 1)]
    #[ignore = "other tests run it"]
    async fn d_prints(nodes: Nodes) {
        println!("addresses {} {}", peer::node::ip(), nodes[0].ip());
    }

    #[peer_test(timetrap = "20ms")]
    #[ignore = "other tests run it"]
    async fn e_hangs() {
        std::future::pending::<()>().await;
    }
}

const NO_BUNDLES: (&str, &str) = ("PEER_DUMP_DIR", "off");

#[peer_test]
async fn flags() {
    let two = "--ignored input::a_ input::b_ --test-threads 1";
    run(two, &[NO_BUNDLES], FAILED).says("1 passed; 1 failed");
    run(&format!("{two} --fail-fast"), &[NO_BUNDLES], FAILED).says("0 passed; 1 failed");
    run("--ignored input::b_ --exclude-should-panic", &[], 0).says("0 passed");
    let events = run("--ignored input::b_ input::c_ --format libtest-json", &[], 0);
    events.says(r#""event":"ok""#).says(r#""event":"ignored""#).says(r#""message":"no tape""#);
}

#[peer_test]
async fn variables() {
    let valid = [
        ("PEER_IP", "127.0.0.2"),
        ("PEER_HOST_TIMEOUT", "1m30s"),
        ("PEER_PLACEMENT_ARGS", "-o 'a b'"),
        ("PEER_TRACE", "0"),
        ("PEER_DUMP_CORES", "1"),
        ("PEER_NET_FILTER", "off"),
        ("PEER_JOBS", ""),
    ];
    run("--ignored input::d_", &valid, 0).says("addresses 127.0.0.2 127.0.0.2");
    run("--ignored input::d_", &[("PEER_TRACE", "1")], 0).says("addresses 127.0.0.1 127.0.0.1");
    run("--ignored input::e_", &[("PEER_TIMETRAP_FACTOR", "1.5"), NO_BUNDLES], FAILED);
    // A variable that is no longer read would not be refused.
    for name in ["PEER_HOST_TIMEOUT", "PEER_TRACE", "PEER_DUMP_CORES", "PEER_NET_FILTER", "PEER_FAIL_ON_SKIP"] {
        run("--ignored input::b_", &[(name, "perhaps")], REFUSED).says(name);
    }
    if cfg!(feature = "optional") {
        let unclosed = [("PEER_PLACEMENT", "here"), ("PEER_PLACEMENT_ARGS", "'a")];
        run("--ignored input::b_", &unclosed, REFUSED).says("PEER_PLACEMENT_ARGS");
    }
}

#[peer_test]
async fn spellings_of_values() {
    for on in ["1", "true", "yes", " ON "] {
        run("--ignored input::c_", &[("PEER_FAIL_ON_SKIP", on), NO_BUNDLES], FAILED);
    }
    for off in ["0", "false", "no", " Off ", ""] {
        run("--ignored input::c_", &[("PEER_FAIL_ON_SKIP", off)], 0).says("no tape");
    }
    for duration in ["500ms", "1.5s", "90 s", "1m30s", "2min", "30", "off"] {
        run("--ignored input::b_", &[("PEER_HOST_TIMEOUT", duration)], 0).says("1 passed");
    }
}
