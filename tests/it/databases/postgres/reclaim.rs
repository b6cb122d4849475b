//! What a run does with the leftovers of other runs on an existing PostgreSQL server.

use std::process::Command;

use peer::prelude::*;
use peer::servers::Server;

use crate::databases::postgres::start_existing_server;
use crate::databases::{run_to_the_end, subject_without_limit};

async fn databases(server: &Server) -> Vec<String> {
    let query = "SELECT datname FROM pg_database WHERE datname ~ '^peer_' ORDER BY 1";
    let rows = server.sql(query).await.unwrap();
    rows.lines().map(str::to_owned).collect()
}

// The shared functions of the live run end after its test process.
#[peer_test(timetrap = "off", allow = "leak")]
async fn only_the_databases_of_ended_runs_are_dropped() -> peer::Result {
    let server = start_existing_server().await?;
    let test = |end: &str| -> Command {
        let mut test = subject_without_limit!("creates_a_database_and_ends");
        test.env("PEER_POSTGRES_URL", server.url()).env("END", end);
        test
    };

    run_to_the_end(&mut test("fails")).failed();
    // A user keeps a database by renaming it. One that only has its old name must stay, too.
    let failed = databases(&server).await.concat();
    server
        .sql(format!("ALTER DATABASE {failed} RENAME TO peer_kept"))
        .await?;
    server.sql(format!("CREATE DATABASE {failed}")).await?;

    let live = StartOptions::from(test("waits")).input(Input::Fed);
    let live = ct_peer!(live).await?;
    live.wait_for_line("waiting").await?;
    let expected = databases(&server).await;
    assert_eq!(expected.len(), 4, "{expected:?}");

    // The live run keeps its database even without the session that holds its lock.
    server
        .sql("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'")
        .await?;

    // Each run drops the database of the one before it.
    for end in ["fails", "fails", "killed"] {
        run_to_the_end(&mut test(end));
        assert_eq!(databases(&server).await.len(), 5, "{end}");
    }
    run_to_the_end(&mut test("passes")).passed();
    assert_eq!(databases(&server).await, expected);

    live.input("\n")?;
    assert_eq!(live.gone().await, Reason::Exited(0));
    Ok(())
}
