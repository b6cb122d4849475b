//! What tracing and a test network add to a request to a Rust server.
//!
//! `cargo bench --profile test --bench tracing`. With the arguments `serve PORT`, this executable
//! is the server.
#![allow(missing_docs, clippy::unwrap_used, reason = "a benchmark")]

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use peer::prelude::*;
use rustix::process::{getpid, kill_process};
use support::bench::table::Table;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::signal::unix::{SignalKind, signal};

/// The kinds of request. The first byte of each name is the request itself.
const KINDS: [&str; 5] = [
    "echo",
    "new connection",
    "thread",
    "signal",
    "child process",
];
const REQUESTS: usize = 3000;

#[tokio::main(flavor = "current_thread")]
async fn main() -> peer::Result {
    if let [_, role, port] = &std::env::args().collect::<Vec<_>>()[..]
        && role == "serve"
    {
        return serve(port.parse()?).await;
    }
    let mut table = Table::new();
    measure(&mut table, "untraced", Some("0")).await?;
    measure(&mut table, "traced", None).await?;
    let _net = peer::Net::create().await?;
    measure(&mut table, "network", None).await?;
    let row = |kind: &str| {
        let ratio = |setting| format!("{setting} {kind}/untraced {kind}");
        (
            kind.to_owned(),
            vec![
                format!("untraced {kind}"),
                ratio("traced"),
                ratio("network"),
            ],
        )
    };
    table.markdown(
        &[
            "request",
            "with `PEER_TRACE=0`",
            "ratio, traced",
            "ratio, with `network`",
        ],
        KINDS.map(row),
    );
    Ok(())
}

async fn measure(table: &mut Table, setting: &str, trace: Option<&str>) -> peer::Result {
    let port = free_port()?;
    let server = ct_peer!({
        program: std::env::current_exe()?,
        args: ["serve", port],
        env: [("PEER_TRACE", trace)],
        ready: Ready::Tcp(port),
    })
    .await?;
    let connect = || TcpStream::connect(server.addr(port)).unwrap();
    for kind in KINDS {
        let mut stream = connect();
        let mut request = || {
            let begun = Instant::now();
            if kind == "new connection" {
                stream = connect();
            }
            stream.write_all(&kind.as_bytes()[..1]).unwrap();
            stream.read_exact(&mut [0]).unwrap();
            begun.elapsed().as_secs_f64()
        };
        let times: Vec<_> = (0..REQUESTS).map(|_| request()).collect();
        table.median(
            format!("{setting} {kind}"),
            &times,
            1e6,
            "us",
            table.get(&format!("untraced {kind}")),
        );
    }
    Ok(server.stop().await?)
}

async fn serve(port: u16) -> peer::Result {
    let ip = std::env::var("PEER_IP").unwrap_or_else(|_| "127.0.0.1".to_owned());
    let listener = tokio::net::TcpListener::bind((ip, port)).await?;
    let mut signals = signal(SignalKind::user_defined1())?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        while let Ok(request) = stream.read_u8().await {
            match request {
                b't' => std::thread::spawn(|| ()).join().unwrap(),
                b's' => {
                    kill_process(getpid(), rustix::process::Signal::USR1)?;
                    signals.recv().await;
                }
                b'c' => assert!(std::process::Command::new("true").status()?.success()),
                _ => {}
            }
            stream.write_u8(request).await?;
        }
    }
}
