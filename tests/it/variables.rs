//! The lines about variables that do nothing.

use support::runs::lines_with;
use support::*;

#[test]
#[ignore = "another test runs it"]
fn driven_without_peers() {
    assert_eq!(variable("PEER_ID"), "secret");
}

#[test]
fn each_idle_variable_gets_a_line_without_its_value_and_fails_no_strict_run() {
    let idle = ["PEER_CAMPAIN", "PEER_NEMESIS", "PEER_CRASH_STATE", "PEER_PLACEMENT_ARGS"];
    let mut test = driven!("driven_without_peers");
    test.envs(idle.map(|name| (name, "secret"))).env_remove("PEER_PLACEMENT");
    let ran = run(test.envs([("PEER_ID", "secret"), ("PEER_STRICT", "1"), ("PEER_CAMPAIGN", "1")])).passed();
    for part in idle.into_iter().chain(["means one second", "did not use PEER_CAMPAIGN"]) {
        assert_eq!(lines_with(&ran.stderr, &[part]).len(), 1, "{part}: {}", ran.stderr);
    }
    assert!(!ran.stderr.contains("secret") && !ran.stderr.contains("PEER_ID"), "{}", ran.stderr);
    assert_eq!(run(test.arg("--list")).stderr, "");
}
