//! A helper that gives each caller a fresh database, on one MariaDB server for the whole run. Needs
//! MariaDB's server and client.

use peer::prelude::*;

/// Starts the server on first use, and returns its port. Its user `root` has no password.
#[peer::shared]
async fn server() -> peer::Result<u16> {
    let (port, data) = (
        free_port()?,
        format!("--datadir={}/data", priv_dir()?.display()),
    );
    // At its start, MariaDB deletes the temporary tables of all servers in its `TMPDIR`.
    let common = StartOptions::new()
        .args(["--no-defaults", &data])
        .own_dir(true)
        .own_tmp(true);
    peer::run(
        common
            .clone()
            .program("mariadb-install-db")
            .arg("--auth-root-authentication-method=normal"),
    )
    .await?;
    // Root needs `--user`, and it has no effect for other users.
    let server = common
        .program("mariadbd")
        .arg("--user=root")
        .arg("--socket=socket")
        .arg("--bind-address=127.0.0.1");
    ct_peer!(
        server
            .arg(format!("--port={port}"))
            .ready(Ready::Line("ready for connections"))
    )
    .await?;
    Ok(port)
}

/// A client library connects to `mysql://root@127.0.0.1:{port}/{name}`.
struct Database {
    port: u16,
    name: String,
}

impl Database {
    async fn fresh() -> peer::Result<Self> {
        let (port, name) = (server().await?, peer::random_name("test"));
        Self {
            port,
            name: "mysql".into(),
        }
        .query(&format!("CREATE DATABASE `{name}`"))
        .await?;
        Ok(Self { port, name })
    }

    async fn query(&self, sql: &str) -> Result<String, peer::Error> {
        let client = (
            "mariadb",
            [
                "--no-defaults",
                "--host=127.0.0.1",
                "--user=root",
                "--skip-column-names",
            ],
        );
        let args = [
            "--port",
            &self.port.to_string(),
            "--execute",
            sql,
            &self.name,
        ];
        peer::run(StartOptions::new().program(client).args(args)).await
    }
}

#[peer_test]
async fn each_call_gets_an_empty_database_on_the_same_server() -> peer::Result {
    let (one, other) = (Database::fresh().await?, Database::fresh().await?);
    assert_eq!(
        one.query("CREATE TABLE orders (id INT); SHOW TABLES")
            .await?,
        "orders\n"
    );
    assert_eq!(other.query("SHOW TABLES").await?, "");
    assert_eq!(one.port, other.port);
    Ok(())
}
