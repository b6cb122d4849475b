//! Checks that SQLite recovers from a power loss at each of its syncs. Needs the feature `faults`
//! and `sqlite3`.

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;

/// Returns the options of a `sqlite3` that runs `text` on a simulated disk, and then exits.
fn sql(text: &str) -> StartOptions {
    // With SQLite's default, `full`, a power loss can undo the last commit, and the test fails.
    StartOptions::new()
        .program("sqlite3")
        .args(["db", "PRAGMA synchronous = extra", text])
        .disk(true)
}

#[peer_test]
async fn an_insert_survives() -> peer::Result {
    let node = ct_peer!(sql("CREATE TABLE t (n)")).await?;
    assert_eq!(node.gone().await, Reason::Exited(0));
    node.disk().sync().await?; // the creation of the database is not under test

    let workload = async |acks: Acks<()>| {
        node.restart_with(sql("INSERT INTO t VALUES (1)")).await?;
        assert_eq!(node.gone().await, Reason::Exited(0));
        acks.record(()); // from now on, the row must survive
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        let recovered = state.start_with(sql("SELECT count(*) FROM t")).await?;
        let rows: usize = recovered.next_line().await?.text().parse()?;
        assert!(rows >= state.acknowledged().len());
        Ok(())
    };

    Exploration::new(&node).run(workload, check).await?;
    Ok(())
}
