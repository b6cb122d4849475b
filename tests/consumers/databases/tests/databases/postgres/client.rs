//! Runs list-append transactions in PostgreSQL.

use peer::history::{RequestError, Step};
use peer::prelude::*;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, NoTls};

const READ: &str = "SELECT list FROM lists WHERE key = $1";
const APPEND: &str = "INSERT INTO lists VALUES ($1, ARRAY[$2]) ON CONFLICT (key) DO UPDATE SET \
                      list = lists.list || excluded.list";
const CONFLICTS: [SqlState; 2] = [
    SqlState::T_R_SERIALIZATION_FAILURE,
    SqlState::T_R_DEADLOCK_DETECTED,
];

pub async fn create_table(server: &Peer) -> Result<(), Error> {
    connect(server)
        .await?
        .batch_execute("CREATE TABLE lists (key text PRIMARY KEY, list bigint[])")
        .await
}

async fn connect(server: &Peer) -> Result<Client, Error> {
    // By default, a deadlock would last as long as the time-out of the history, and the server
    // would log each conflict.
    let options = "--deadlock_timeout=20ms --log_min_messages=log";
    let config = format!("host={} user=postgres options='{options}'", server.ip());
    let (client, connection) = tokio_postgres::connect(&config, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// Runs one transaction, which pauses after each step. `idle` keeps the connection if it can be
/// used again.
pub async fn transact(
    server: &Peer,
    idle: &mut Option<Client>,
    steps: &[Step],
    pause: Duration,
) -> Result<Vec<Vec<u64>>, RequestError> {
    let client = match idle.take() {
        Some(client) => client,
        None => connect(server)
            .await
            .map_err(|error| RequestError::aborted(describe(&error)))?,
    };
    let outcome = match run(&client, steps, pause).await {
        Ok(reads) => Ok(reads),
        Err(error) if error.code().is_some_and(|code| CONFLICTS.contains(code)) => {
            client.batch_execute("ROLLBACK").await?;
            Err(RequestError::aborted(describe(&error)))
        }
        Err(error) => return Err(describe(&error).into()),
    };
    *idle = Some(client);
    outcome
}

async fn run(client: &Client, steps: &[Step], pause: Duration) -> Result<Vec<Vec<u64>>, Error> {
    let mut reads = Vec::new();
    client.batch_execute("BEGIN").await?;
    for step in steps {
        match step {
            Step::Read(key) => {
                let rows = client.query_typed(READ, &[(key, Type::TEXT)]).await?;
                reads.push(
                    rows.iter()
                        .flat_map(|row| row.get::<_, Vec<i64>>(0))
                        .map(i64::cast_unsigned)
                        .collect(),
                );
            }
            Step::Append(key, value) => {
                client
                    .query_typed(
                        APPEND,
                        &[(key, Type::TEXT), (&value.cast_signed(), Type::INT8)],
                    )
                    .await?;
            }
        }
        if !pause.is_zero() {
            #[expect(
                clippy::disallowed_methods,
                reason = "simulates an application that works within a transaction"
            )]
            tokio::time::sleep(pause).await;
        }
    }
    client.batch_execute("COMMIT").await?;
    Ok(reads)
}

/// The text of an error names only its kind, such as "db error". The reason is in its source.
fn describe(error: &Error) -> String {
    std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string)
}
