//! The lines about variables that do nothing.

use peer::prelude::*;
use support::runs::lines_with;
use support::*;

#[test]
#[ignore = "another test runs it"]
fn driven_without_peers() {
    assert_eq!(variable("PEER_ID"), "secret");
}

#[test]
fn each_idle_variable_gets_a_line_without_its_value_and_fails_no_strict_run() {
    let idle = [
        "PEER_CAMPAIN",
        "PEER_NEMESIS",
        "PEER_CRASH_STATE",
        "PEER_PLACEMENT_ARGS",
    ];
    let mut test = driven!("driven_without_peers");
    test.envs(idle.map(|name| (name, "secret")))
        .env_remove("PEER_PLACEMENT");
    let ran = run(test.envs([
        ("PEER_ID", "secret"),
        ("PEER_STRICT", "1"),
        ("PEER_CAMPAIGN", "1"),
    ]))
    .passed();
    for part in idle
        .into_iter()
        .chain(["means one second", "did not use PEER_CAMPAIGN"])
    {
        assert_eq!(
            lines_with(&ran.stderr, &[part]).len(),
            1,
            "{part}: {}",
            ran.stderr
        );
    }
    assert!(
        !ran.stderr.contains("secret") && !ran.stderr.contains("PEER_ID"),
        "{}",
        ran.stderr
    );
    assert_eq!(run(test.arg("--list")).stderr, "");
}

#[peer::shared]
async fn shared_node() -> peer::Result {
    // Without the variable, the node does not wait for a debugger.
    ct_peer!(
        StartOptions::new()
            .name(peer::random_name("wanted"))
            .env_var("PEER_DEBUG", "")
    )
    .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "another test runs it"]
async fn driven_with_a_shared_node() -> peer::Result {
    shared_node().await
}

#[test]
fn a_use_by_another_process_of_the_run_prevents_the_line() {
    for (test, node, expected) in [
        ("driven_without_peers", "wanted", [1, 1]),
        ("driven_with_a_shared_node", "absent", [0, 1]),
        ("driven_with_a_shared_node", "wanted", [0, 0]),
    ] {
        let variables = [
            ("PEER_ID", "secret"),
            ("PEER_PLACEMENT", "here"),
            ("PEER_DEBUG", node),
        ];
        let ran = run(driven!(test).envs(variables)).passed();
        let lines = ["PEER_PLACEMENT", "PEER_DEBUG"]
            .map(|name| lines_with(&ran.stderr, &["did not use", name]).len());
        assert_eq!(lines, expected, "{}", ran.stderr);
    }
}

#[test]
fn the_variable_of_a_server_gets_a_line_only_without_its_feature() {
    let ran =
        run(driven!("driven_without_peers")
            .envs([("PEER_ID", "secret"), ("PEER_POSTGRES_BIN", "bin")]))
        .passed();
    assert_eq!(
        ran.stderr.contains("without the feature `servers`"),
        !cfg!(feature = "servers"),
        "{}",
        ran.stderr
    );
}
