//! fjall 3.1.13 cannot open a journal whose last, unacknowledged batch lacks a page in its middle.

use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;

use crate::{assert_reports, value};

fn open() -> peer::Result<(Database, Keyspace)> {
    let db = Database::builder("db").open()?;
    let rows = db.keyspace("rows", KeyspaceCreateOptions::default)?;
    Ok((db, rows))
}

#[remote]
fn commit_rows(acks: Acks<u32>) -> peer::Result {
    let (db, rows) = open()?;
    for key in 1..=10_u32 {
        rows.insert(key.to_be_bytes(), value(key))?;
        db.persist(PersistMode::SyncAll)?;
        acks.record(key);
    }
    Ok(())
}

#[remote]
fn verify(keys: Vec<u32>) -> peer::Result {
    let (_db, rows) = open()?;
    for key in keys {
        assert!(
            rows.get(key.to_be_bytes())?
                .is_some_and(|row| *row == value(key)),
            "row {key} is lost"
        );
    }
    Ok(())
}

#[peer_test(nodes = 1, disks, timetrap = "10m")]
async fn a_torn_last_batch_keeps_the_database_from_opening(nodes: Nodes) -> peer::Result {
    nodes[0].call(verify, (Vec::new(),)).await?;
    let workload = async |acks| Ok(nodes[0].call(commit_rows, (acks,)).await?);
    let check = async |state: CrashState<u32>| {
        Ok(state
            .start()
            .await?
            .call(verify, (state.acknowledged().to_vec(),))
            .await?)
    };
    let explored = Exploration::new(&nodes[0])
        .seed(1)
        .run(workload, check)
        .await;
    assert_reports(
        explored.unwrap_err(),
        &[
            "at fjall-3.1.13/src/journal/",
            r#".jnl" lost page "#,
            "ChecksumMismatch",
        ],
    );
    Ok(())
}
