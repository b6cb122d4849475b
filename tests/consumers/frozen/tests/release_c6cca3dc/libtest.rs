//! Hooks, threads, scenarios, warnings and campaigns under stock libtest, as they work since c6cca3dc.

#[cfg(feature = "faults")]
mod campaigns;
mod shared;
mod support;
mod warnings;

use peer::prelude::*;
use peer::{block_on, scenario, ScenarioResult};
use serde::{Deserialize, Serialize};
use support::{mark, run, IDLE, LONG};

#[derive(Serialize, Deserialize)]
struct Schema(String);

#[init_per_suite(shared)]
fn prepare() -> Schema {
    Schema("orders".to_owned())
}

#[end_per_suite]
async fn finish(schema: &Schema) {
    assert_eq!(schema.0, "orders");
}

#[peer_group]
mod nested {
    use super::*;

    #[init_per_group(shared)]
    async fn measure(schema: &Schema) -> usize {
        schema.0.len()
    }

    #[peer_test]
    async fn a_shared_hook_takes_a_shared_fixture(schema: &Schema, length: &usize) {
        assert_eq!((&*schema.0, *length), ("orders", 6));
    }
}

#[peer_group]
mod hooks {
    use super::*;

    #[init_per_group]
    async fn open() -> peer::Result<Peer> {
        mark("open");
        Ok(ct_peer!({ program: IDLE }).await?)
    }

    #[init_per_testcase]
    fn before() {
        mark("before");
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn input(server: &Peer) {
        assert_eq!(server.state(), PeerState::Running);
        mark("test");
    }

    #[end_per_testcase]
    fn after() {
        mark("after");
    }

    #[end_per_group]
    fn close() {
        mark("close");
    }
}

#[test]
fn hooks_run_in_order() {
    assert_eq!(run("hooks::input", &[], 0).marks(), ["open", "before", "test", "after", "close"]);
}

#[test]
fn a_thread_belongs_to_its_plain_test() -> peer::Result {
    let directory = priv_dir()?;
    assert_eq!(std::thread::spawn(priv_dir).join().unwrap()?, directory);
    Ok(())
}

#[test]
#[ignore = "other tests run it"]
fn scenario_input() {
    let (sender, servers) = std::sync::mpsc::channel();
    let passed =
        scenario("passes", LONG, move || block_on(ct_peer!({ program: IDLE })).map(|it| sender.send(it).unwrap()));
    assert!(passed == ScenarioResult::Passed && matches!(servers.recv().unwrap().state(), PeerState::Down(_)));
    let skipped = scenario("skips", LONG, || -> peer::Result { skip("no tape") });
    assert_eq!(skipped, ScenarioResult::Skipped("no tape".to_owned()));
    assert_eq!([passed, skipped].map(ScenarioResult::into_result), [Ok(()), Ok(())]);
    for failed in [
        scenario("fails", LONG, || Err(7_u8)),
        scenario("crashes", LONG, || block_on(warnings::ends_unnoticed(support::shell(""), "exit 3"))),
    ] {
        let ScenarioResult::Failed(report) = failed.clone() else { panic!("{failed:?}") };
        assert_eq!(failed.into_result(), Err(report));
    }
    mark("returned");
}

/// The exit status is up to the runner of the scenarios.
#[test]
fn scenarios_return_their_verdicts() -> peer::Result {
    let mut run = support::Run::start("scenario_input", &[]);
    run.child.wait()?;
    assert_eq!(run.marks(), ["returned"]);
    assert_eq!(["fails", "crashes"].map(|name| run.summary(name)["verdict"].take()), ["failed", "crashed"]);
    Ok(())
}
