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
    let template = priv_dir()?.join("data");
    let initdb = ct_peer!({ program: "initdb", args: ["--no-sync", "--auth=trust", "-U", "postgres", &template] });
    assert_eq!(initdb.await?.gone().await, Reason::Exited(0));
    Ok(Postgres { port: serve(&template).await?, template })
}

/// Starts a server on its own copy of the directory `data`, and returns its port.
async fn serve(data: &Path) -> peer::Result<u16> {
    let port = free_port()?;
    let probe =
        r#"pg_isready -h 127.0.0.1 -p "$0" || exit; ipcrm -m $(awk 'NR == 7 { print $2 }' data/postmaster.pid); true"#;
    ct_peer!({
        program: "postgres",
        args: ["-D", "data", "-p", port, "-h", "127.0.0.1", "-k", "", "-c", "dynamic_shared_memory_type=mmap"],
        own_dir: true,
        files: [data],
        ready: Ready::Probe(("sh", ["-c", probe, &port.to_string()])),
        shutdown: Shutdown::Signal(Signal::Int, Duration::from_secs(20)),
    })
    .await?;
    Ok(port)
}

#[peer_test]
fn uses_the_shared_server(postgres: &Postgres) -> peer::Result {
    std::net::TcpStream::connect(("127.0.0.1", postgres.port))?; // connect as the user `postgres`
    Ok(())
}

#[peer_test]
async fn has_a_server_of_its_own(postgres: &Postgres) -> peer::Result {
    let port = serve(&postgres.template).await?;
    std::net::TcpStream::connect(("127.0.0.1", port))?;
    Ok(())
}
