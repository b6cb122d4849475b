//! Explores the crash states of the unmodified `sqlite3` shell.

use peer::exploration::{Acks, Coverage, CrashState, Exploration};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, says};

use crate::disks::rounds::number_in_variable;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS log (n integer PRIMARY KEY, padding text);";

/// A value that spans more than one page.
const PADDING: &str = "printf('%.5000c', 'a')";

/// Sends statements, and returns the next line of output.
async fn ask(shell: &Peer, sql: &str) -> peer::Result<String> {
    shell.input(format!("{sql}\n"))?;
    Ok(shell.next_line().timeout(DEADLINE).await?.text().to_owned())
}

/// Asserts that the database is intact, and has both rows of each acknowledged commit.
async fn check_recovery(state: CrashState<u64>) -> peer::Result {
    let shell = state.start().await?;
    assert_eq!(ask(&shell, "PRAGMA integrity_check;").await?, "ok");

    let count = format!("{TABLE} SELECT count(*) FROM log WHERE padding = {PADDING};");
    let rows: usize = ask(&shell, &count).await?.parse()?;
    // One more commit may be durable, but not yet acknowledged.
    let commits = state.acknowledged().len();
    assert!(
        [2 * commits, 2 * commits + 2].contains(&rows),
        "{rows} rows after {commits} commits"
    );
    Ok(())
}

async fn explore(journal: &str, synchronous: &str, commits: u64) -> peer::Result<Coverage> {
    let shell = ct_peer!({
        program: installed("sqlite3", "sqlite3"),
        args: ["-bail", "db"],
        input: Input::Fed,
        disk: true,
    })
    .await?;
    let workload = async |acks: Acks<u64>| {
        let modes = format!("PRAGMA synchronous = {synchronous}; PRAGMA journal_mode = {journal};");
        ask(&shell, &modes).await?;
        ask(&shell, &format!("PRAGMA wal_autocheckpoint = 20; {TABLE}")).await?;

        for n in 1..=commits {
            let rows = format!("({n}, {PADDING}), (-{n}, {PADDING})");
            let insert = format!("INSERT INTO log VALUES {rows}; SELECT 'done';");
            ask(&shell, &insert).await?;
            acks.record(n);
        }
        Ok(())
    };

    Exploration::new(&shell)
        .seed(number_in_variable("DISK_SEED", 0))
        .budget(peer::UNLIMITED)
        .check_timeout(DEADLINE)
        .run(workload, check_recovery)
        .await
}

#[peer_test(timetrap = "30m")]
async fn sqlite_recovers_from_every_state_with_both_journals() -> peer::Result {
    let states = number_in_variable("DISK_STATES", 150);
    for (journal, synchronous) in [("delete", "extra"), ("wal", "full")] {
        let coverage = explore(journal, synchronous, 2 + states / 50).await?;
        assert!(coverage.checked() as u64 >= states, "{coverage}");
        assert_eq!(coverage.skipped(), 0, "{coverage}");
    }
    Ok(())
}

#[peer_test]
async fn sqlite_without_a_journal_does_not_recover() {
    let error = explore("off", "full", 3).await.unwrap_err();
    says(
        error,
        &["recovery fails", r#"sync` of "db""#, r#""db" lost page"#],
    );
}
