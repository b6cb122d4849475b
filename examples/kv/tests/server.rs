//! The server under test: its rows, its restart and its command line.
//!
//! `cargo test -p kv-example`

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use peer::prelude::*;

/// Sends one line to the server, as any client would, and returns its answer.
fn ask(port: u16, line: &str) -> std::io::Result<String> {
    let mut client = TcpStream::connect(("127.0.0.1", port))?;
    writeln!(client, "{line}")?;

    let mut answer = String::new();
    BufReader::new(client).read_line(&mut answer)?;
    Ok(answer.trim_end().to_owned())
}

#[peer_test]
async fn a_client_writes_a_row() -> peer::Result {
    let port = free_port()?;
    let file = priv_dir()?.join("rows.txt");
    let server =
        ct_peer!({ exec: env!("CARGO_BIN_EXE_kv"), args: ["--port", port, "--file", file] })
            .await?;

    ask(port, "set colour blue")?;
    let rows: usize = server.apply("kv", "count", ()).await?;
    assert_eq!(rows, 1);
    Ok(())
}

#[peer_test]
async fn a_value_survives_a_restart() -> peer::Result {
    let port = free_port()?;
    let file = priv_dir()?.join("rows.txt");
    let server = ct_peer!({
        exec: env!("CARGO_BIN_EXE_kv"),
        args: ["--port", port, "--file", file],
        shutdown: Shutdown::Graceful(Duration::from_secs(10)), // sends SIGTERM
    })
    .await?;

    ask(port, "set colour blue")?;
    server.restart().await?;
    assert_eq!(ask(port, "get colour")?, "blue");
    Ok(())
}

#[peer_test]
async fn a_missing_argument_is_refused() {
    let error = ct_peer!({ exec: env!("CARGO_BIN_EXE_kv"), args: ["--port", 7000] })
        .await
        .unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Exited(2)));
    assert!(error.to_string().contains("--file <FILE>"), "{error}");
}
