//! Runs list-append transactions in MariaDB.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder};
use peer::history::{RequestError, Step};
use peer::prelude::*;

const READ: &str = "SELECT list FROM test.lists WHERE name = ?";
const APPEND: &str = "INSERT INTO test.lists VALUES (?, ?) ON DUPLICATE KEY UPDATE list = \
                      CONCAT(list, ',', VALUES(list))";
/// `ER_CHECKREAD` and `ER_LOCK_DEADLOCK`.
const CONFLICTS: [u16; 2] = [1020, 1213];

pub async fn create_table(server: &Peer) -> Result<(), Error> {
    let create =
        "CREATE DATABASE test; CREATE TABLE test.lists (name varchar(64) PRIMARY KEY, list text)";
    connect(server).await?.query_drop(create).await
}

async fn connect(server: &Peer) -> Result<Conn, Error> {
    Conn::new(
        OptsBuilder::default()
            .ip_or_hostname(server.ip().to_string())
            .prefer_socket(false),
    )
    .await
}

/// Runs one transaction. `idle` keeps the connection if it can be used again.
pub async fn transact(
    server: &Peer,
    idle: &mut Option<Conn>,
    steps: &[Step],
) -> Result<Vec<Vec<u64>>, RequestError> {
    let mut connection = match idle.take() {
        Some(connection) => connection,
        None => connect(server).await.map_err(RequestError::aborted)?,
    };
    let outcome = match run(&mut connection, steps).await {
        Ok(reads) => Ok(reads),
        Err(Error::Server(error)) if CONFLICTS.contains(&error.code) => {
            connection.query_drop("ROLLBACK").await?;
            Err(RequestError::aborted(error))
        }
        Err(error) => return Err(error.into()),
    };
    *idle = Some(connection);
    outcome
}

async fn run(connection: &mut Conn, steps: &[Step]) -> Result<Vec<Vec<u64>>, Error> {
    let mut reads = Vec::new();
    connection.query_drop("BEGIN").await?;
    for step in steps {
        match step {
            Step::Read(key) => {
                let list: Option<String> = connection.exec_first(READ, (key,)).await?;
                let values = list.iter().flat_map(|list| list.split(','));
                reads.push(
                    values
                        .map(|value| value.parse().expect("a number"))
                        .collect(),
                );
            }
            Step::Append(key, value) => connection.exec_drop(APPEND, (key, value)).await?,
        }
    }
    connection.query_drop("COMMIT").await?;
    Ok(reads)
}
