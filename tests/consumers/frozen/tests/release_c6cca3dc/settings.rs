//! The arguments of `peer::main!`, and variables. `warnings.rs` and `campaigns.rs` have the effects of the others.

use peer::prelude::*;

use crate::support::{is_mode, mark, run, shell, unclear_answer, FAILED, REFUSED};

mod input {
    use super::*;

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn warns() -> peer::Result {
        if is_mode("allow") {
            peer::allow(peer::Warning::Answer);
        }
        unclear_answer().await.map(|()| mark("returned"))
    }

    #[peer_test(timetrap = "1ms")]
    #[ignore = "other tests run it"]
    async fn hangs() {
        std::future::pending::<()>().await;
    }
}

#[peer_test]
fn the_suite_is_strict() {
    assert_eq!(run("settings::input::warns", &[], FAILED).marks(), ["returned"]);
    assert_eq!(run("settings::input::warns", &[("MODE", "allow")], 0).marks(), ["returned"]);
}

#[peer_test]
async fn the_suite_allows_an_exit() -> peer::Result {
    let server = ct_peer!(shell("")).await?;
    let pid = server.os_pid().unwrap();
    server.input("exit 0\n")?;
    crate::support::ended(pid).await
}

/// A variable that is no longer read would not be refused.
#[peer_test]
fn invalid_values_are_refused() {
    for name in ["PEER_STRICT", "PEER_FULL_REPORT", "PEER_CAMPAIGN", "PEER_GUIDE"] {
        run("settings::input::warns", &[(name, "perhaps")], REFUSED);
    }
}

#[peer_test]
fn a_factor_extends_the_time_limit() {
    let summary =
        run("settings::input::hangs", &[("PEER_TIMETRAP_FACTOR", "300.5")], FAILED).summary("settings::input::hangs");
    assert!(summary["verdict"] == "timed_out" && summary["exec_time"].as_f64() >= Some(0.3), "{summary:#}");
}
