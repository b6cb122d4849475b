//! What a run does with the leftovers of other runs on an existing PostgreSQL server.

use std::process::Command;

use peer::prelude::*;
use peer::servers::Server;
use support::*;

use super::{kill_self, postgres, whole_run};

#[peer_test(timetrap = "5m")]
#[ignore = "run by another test"]
async fn driven_postgres() -> peer::Result {
    let db = postgres().database().await?;
    match &*variable("END") {
        "fails" => return Err("on purpose".into()),
        "killed" => kill_self(),
        "waits" => {
            println!("waiting");
            std::io::stdin().read_line(&mut String::new())?;
        }
        _ => {}
    }
    db.sql("SELECT 1").await?;
    Ok(())
}

async fn databases(server: &Server) -> Vec<String> {
    let query = "SELECT datname FROM pg_database WHERE datname ~ '^peer_' ORDER BY 1";
    let rows = server.sql(query).await.unwrap();
    rows.lines().map(str::to_owned).collect()
}

// The shared functions of the live run end after its test process.
#[peer_test(timetrap = "off", allow = "leak")]
async fn only_the_databases_of_ended_runs_are_dropped() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    let test = |end: &str| -> Command {
        let mut test = driven!("driven_postgres", unhurried);
        test.env("PEER_POSTGRES_URL", server.url()).env("END", end);
        test
    };

    whole_run(&mut test("fails")).failed();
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
    server
        .sql("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'")
        .await?;

    for end in ["fails", "fails", "killed"] {
        whole_run(&mut test(end));
        assert_eq!(databases(&server).await.len(), 5, "{end}");
    }
    whole_run(&mut test("passes")).passed();
    assert_eq!(databases(&server).await, expected);

    live.input("\n")?;
    assert_eq!(live.gone().await, Reason::Exited(0));
    Ok(())
}
