//! jammdb 0.11.0 saves its data pages and its meta page with one sync, and has no checksum for the
//! data.

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;

#[remote]
fn create() -> peer::Result {
    Ok(jammdb::DB::open("db").map(drop)?)
}

#[remote]
fn commit_rows(acks: Acks<u8>) -> peer::Result {
    let db = jammdb::DB::open("db")?;
    for key in 1..=10 {
        let tx = db.tx(true)?;
        tx.get_or_create_bucket("rows")?
            .put([key], vec![key; 500])?;
        tx.commit()?;
        acks.record(key);
    }
    Ok(())
}

#[remote]
fn intact_rows() -> peer::Result<Vec<u8>> {
    let db = jammdb::DB::open("db")?;
    let tx = db.tx(true)?;
    let rows = tx.get_or_create_bucket("rows")?;
    Ok((1..=10)
        .filter(|&key| {
            rows.get_kv([key])
                .is_some_and(|row| row.value() == [key; 500])
        })
        .collect())
}

#[peer_test(nodes = 1, disks)]
#[ignore = "it fails, as intended"]
async fn commits_survive(nodes: Nodes) -> peer::Result {
    nodes[0].call(create, ()).await?;
    let workload = async |acks| Ok(nodes[0].call(commit_rows, (acks,)).await?);
    let check = async |state: CrashState<u8>| {
        let rows = state.start().await?.call(intact_rows, ()).await?;
        assert!(rows.starts_with(state.acknowledged()), "{rows:?}");
        Ok(())
    };
    Exploration::new(&nodes[0]).run(workload, check).await?;
    Ok(())
}

#[peer_test(timetrap = "2m")]
fn the_report_leads_to_the_sync_and_the_page() -> peer::Result {
    let mut test = std::process::Command::new(std::env::current_exe()?);
    test.args(["--ignored", "--exact", "commits_survive"])
        .env_clear();
    let output = test
        .env("PEER_SEED", "1")
        .env("PEER_DUMP_DIR", priv_dir()?)
        .output()?;
    let report = String::from_utf8([output.stdout, output.stderr].concat())?;
    assert!(!output.status.success(), "{report}");

    let mut source = include_str!("commits.rs").lines();
    let commit_line = 1 + source
        .position(|line| line.contains("tx.commit()"))
        .unwrap();
    for part in [
        "at jammdb-0.11.0/src/tx.rs:",
        &format!("commits.rs:{commit_line}:"),
        r#""db" lost page "#,
        "replay: PEER_CRASH_STATE=",
    ] {
        assert!(report.contains(part), "no `{part}` in {report}");
    }
    Ok(())
}
