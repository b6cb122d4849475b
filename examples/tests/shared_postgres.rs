//! Shares one PostgreSQL between all tests of this file, also under nextest.
//!
//! Needs `serde`, PostgreSQL's programs in `PATH`, and another user than root.

use std::path::{Path, PathBuf};

use peer::prelude::*;

#[derive(serde::Serialize, serde::Deserialize)]
struct Postgres {
    port: u16,
    template: PathBuf,
}

#[init_per_suite(shared)] // runs once, before the first test
async fn start() -> peer::Result<Postgres> {
    let empty = priv_dir()?.join("data");
    let initdb = ct_peer!({ program: "initdb", args: ["--no-sync", "--auth=trust", "-U", "postgres", &empty] }).await?;
    assert_eq!(initdb.gone().await, Reason::Exited(0));

    // A first server runs your migrations. Each new database inherits the schema of `template1`.
    let setup = serve(&empty).await?;
    sql(setup.port("db"), "template1", "CREATE TABLE users (id int PRIMARY KEY)").await?;
    setup.stop().await?;
    let template = setup.priv_dir()?.join("data");
    Ok(Postgres { port: serve(&template).await?.port("db"), template })
}

#[peer_test]
async fn has_a_database_on_the_shared_server(postgres: &Postgres) -> peer::Result {
    sql(postgres.port, "postgres", "CREATE DATABASE first").await?;
    sql(postgres.port, "first", "INSERT INTO users VALUES (1)").await
}

#[peer_test]
async fn has_a_server_of_its_own(postgres: &Postgres) -> peer::Result {
    let server = serve(&postgres.template).await?;
    server.restart().await?;
    sql(server.port("db"), "template1", "INSERT INTO users VALUES (1)").await
}

/// Starts a server on a copy of the directory `data`.
async fn serve(data: &Path) -> peer::Result<Peer> {
    let port = free_port()?;
    // Once the server is ready, `ipcrm` tells the kernel to remove its shared memory when it ends.
    let probe =
        r#"pg_isready -h 127.0.0.1 -p "$0" || exit; ipcrm -m $(awk 'NR == 7 { print $2 }' data/postmaster.pid); true"#;
    let server = ct_peer!({
        name: ct_peer_name!("postgres"),
        program: "postgres",
        args: ["-D", "data", "-p", port, "-h", "127.0.0.1", "-k", "", "-c", "dynamic_shared_memory_type=mmap"],
        ports: [("db", port)],
        own_dir: true,
        files: [data],
        ready: Ready::Probe(("sh", ["-c", probe, &port.to_string()])),
        shutdown: Shutdown::Signal(Signal::Int, Duration::from_secs(20)),
    });
    Ok(server.await?)
}

/// Stands for your own client.
async fn sql(port: u16, database: &str, text: &str) -> peer::Result {
    let url = format!("postgres://postgres@127.0.0.1:{port}/{database}");
    let psql = ct_peer!({ program: "psql", args: [url, "-c", text] }).await?;
    assert_eq!(psql.gone().await, Reason::Exited(0));
    Ok(())
}
