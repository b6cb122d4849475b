//! Checks that PostgreSQL's `repeatable read` is snapshot isolation.
//!
//! Needs the features `faults` and `servers`, and PostgreSQL.

use peer::history::{Client, History, Isolation, Lists, RequestError, Step};
use peer::prelude::*;
use peer::servers::Database;

#[peer_test]
async fn has_snapshot_isolation() -> peer::Result {
    let db = peer::servers::postgres().database().await?;
    db.sql("CREATE TABLE lists (key text PRIMARY KEY, list text)")
        .await?;

    let history = History::<Lists>::new()
        .isolation(Isolation::Snapshot)
        .timeout(Duration::from_secs(10));
    let workload = history.clients(4, async |client| {
        let steps = client.steps(1..=4);
        client.transact(&steps, execute(&db, &steps)).await;
    });
    workload.lasting(Duration::from_secs(5)).await?;

    let final_read = async |client: Client<Lists>, key: &str| {
        let steps = [Step::Read(key.to_owned())];
        client.transact(&steps, execute(&db, &steps)).await
    };
    history.finally(1, final_read).await?;
    history.check().await
}

/// Runs the steps in one transaction, and returns one list for each read. `sql` starts a process
/// for each call, so your own client library is much faster.
async fn execute(db: &Database, steps: &[Step]) -> Result<Vec<Vec<u64>>, RequestError> {
    // The sleep lets more transactions overlap.
    let begin =
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SET deadlock_timeout = 50; SELECT pg_sleep(0.02);";
    let statements: String = steps.iter().map(statement).collect();
    let rows = match db.sql(format!("{begin} {statements} COMMIT")).await {
        Ok(rows) => rows,
        Err(error) if is_rollback(&error.to_string()) => return Err(RequestError::aborted(error)),
        // After any other error, the transaction may have been committed.
        Err(error) => return Err(error.into()),
    };

    let mut lists = Vec::new();
    for numbers in rows.lines().filter_map(|row| row.strip_prefix("list")) {
        let list: Result<Vec<u64>, _> = numbers.split_whitespace().map(str::parse).collect();
        lists.push(list?);
    }
    Ok(lists)
}

/// A read prints one row, such as `list 4 5 34`, even if its key does not exist.
fn statement(step: &Step) -> String {
    match step {
        Step::Read(key) => {
            format!("SELECT concat('list ', (SELECT list FROM lists WHERE key = '{key}'));")
        }
        Step::Append(key, value) => format!(
            "INSERT INTO lists VALUES ('{key}', '{value}') ON CONFLICT (key) DO UPDATE SET list = \
             lists.list || ' {value}';"
        ),
    }
}

/// Whether an error message proves that PostgreSQL has rolled the transaction back.
fn is_rollback(message: &str) -> bool {
    message.contains("could not serialize") || message.contains("deadlock detected")
}
