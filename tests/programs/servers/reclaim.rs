//! What a run does with the leftovers of other runs on existing servers.

use std::process::Command;

use peer::prelude::*;
use peer::servers::{Server, redis};
use support::installed::installed;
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

#[peer_test]
#[ignore = "run by another test"]
async fn driven_redis() -> peer::Result {
    let db = redis().database().await?;
    assert_eq!(db.command(["INCR", "count"]).await?, "1");
    if variable("END") == "killed" {
        kill_self();
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn an_abandoned_lease_is_reclaimed_unless_its_keys_were_used() -> peer::Result {
    installed("redis-server", "redis-server");
    let server = redis().setting("databases", 2).database().await?;
    let run = |end: &str| {
        let mut test = driven!("driven_redis");
        whole_run(test.env("PEER_REDIS_URL", server.url()).env("END", end))
    };
    let keyspace = || server.command(["INFO", "keyspace"]);

    run("killed");
    says(keyspace().await?, &["db1:keys=1"]);
    run("passes").passed();
    assert!(!keyspace().await?.contains("keys="));

    // The key is now younger than the end of the lease.
    run("killed");
    server.command(["DECRBY", "peer:lease:1", "60"]).await?;
    run("passes").failed().says(&["has no empty database"]);
    says(keyspace().await?, &["db1:keys=1"]);
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_wait_for_the_clients_of_redis_says_why() -> peer::Result {
    installed("redis-server", "redis-server");
    let server = redis().setting("databases", 2).database().await?;
    let client = ct_peer!({
        program: installed("redis-cli", "redis-tools"),
        args: ["-p", server.port(), "-n", "1", "SUBSCRIBE", "news"],
        ready: Ready::Line("news"),
    })
    .await?;

    let mut test = driven!("driven_redis", unhurried);
    let test = ct_peer!(test.env("PEER_REDIS_URL", server.url()).env("END", "")).await?;
    test.wait_for_line("these still have clients: 1;").await?;
    client.stop().await?;
    assert_eq!(test.gone().await, Reason::Exited(0));
    Ok(())
}
