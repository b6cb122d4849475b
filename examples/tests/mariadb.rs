//! A helper that gives each caller a fresh database, on one MariaDB server for the whole run. Needs
//! MariaDB's server and client.

use peer::prelude::*;

/// Starts the server on first use, and returns its port. Its user `root` has no password.
#[peer::shared]
async fn server() -> peer::Result<u16> {
    let port = free_port()?;
    let datadir = format!("--datadir={}/data", priv_dir()?.display());
    // At its start, MariaDB deletes the temporary tables of all servers in its `TMPDIR`.
    let common = StartOptions::new()
        .args(["--no-defaults", &datadir])
        .own_dir(true)
        .own_tmp(true);

    let install = common
        .clone()
        .program("mariadb-install-db")
        .arg("--auth-root-authentication-method=normal");
    peer::run(install).await?;

    let server = common
        .program("mariadbd")
        .arg("--user=root") // needed under root, and without effect for other users
        .arg("--socket=socket")
        .arg("--bind-address=127.0.0.1")
        .arg(format!("--port={port}"))
        .ready(Ready::Line("ready for connections"));
    ct_peer!(server).await?;
    Ok(port)
}

/// A client library connects to `mysql://root@127.0.0.1:{port}/{name}`.
struct Database {
    port: u16,
    name: String,
}

impl Database {
    async fn fresh() -> peer::Result<Self> {
        let port = server().await?;
        let system = Self {
            port,
            name: "mysql".into(),
        };

        let name = peer::random_name("test");
        system.query(&format!("CREATE DATABASE `{name}`")).await?;
        Ok(Self { port, name })
    }

    async fn query(&self, sql: &str) -> Result<String, peer::Error> {
        let client = StartOptions::new()
            .program("mariadb")
            .args(["--no-defaults", "--host=127.0.0.1", "--user=root"])
            .arg(format!("--port={}", self.port))
            .arg("--skip-column-names")
            .arg(format!("--execute={sql}"))
            .arg(&self.name);
        peer::run(client).await
    }
}

#[peer_test]
async fn each_call_gets_an_empty_database_on_the_same_server() -> peer::Result {
    let one = Database::fresh().await?;
    let other = Database::fresh().await?;

    one.query("CREATE TABLE orders (id INT)").await?;
    assert_eq!(one.query("SHOW TABLES").await?, "orders\n");
    assert_eq!(other.query("SHOW TABLES").await?, "");
    assert_eq!(one.port, other.port);
    Ok(())
}
