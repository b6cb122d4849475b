//! Measures nodes behind `ssh`, on a server that this bench starts on a loopback port, with its
//! users.
//!
//! `cargo bench --bench hosts` needs root and `openssh-server`. `CARGO_PROFILE_BENCH_DEBUG=full`
//! makes the executable larger that is copied.
#![expect(clippy::print_stdout, reason = "a bench is read on a terminal")]

use std::time::Instant;

use peer::prelude::*;
use support::bench::marks;
use support::bench::marks::Mark;
use support::bench::table::Table;
use support::sshd::Sshd;

/// How often a short time is measured.
const ROUNDS: usize = 50;

const fn most(text: &'static str, figure: &'static str, factor: f64, unit: &'static str) -> Mark {
    Mark {
        text,
        figure,
        against: None,
        factor,
        unit,
        at_least: false,
    }
}

const MARKS: [Mark; 3] = [
    most(
        "a node on a bare host, the copy included: at most 2.5 s",
        "ssh_bare_host",
        2500.0,
        " ms",
    ),
    most(
        "the first node of a later run: at most 0.7 s",
        "ssh_first",
        700.0,
        " ms",
    ),
    most(
        "the next node: at most 30 ms over one on this machine",
        "ssh_next_over_here",
        30.0,
        " ms",
    ),
];

#[remote]
fn ping() {}

/// Starts a node, and returns it with the time that it took, in milliseconds.
async fn start(host: Host) -> peer::Result<(Peer, f64)> {
    let begin = Instant::now();
    let peer = ct_peer!({ on: host }).await?;
    Ok((peer, begin.elapsed().as_secs_f64() * 1e3))
}

async fn next(host: &Host) -> peer::Result<Vec<f64>> {
    let mut all = Vec::new();
    for _ in 0..ROUNDS {
        let (peer, took) = start(host.clone()).await?;
        all.push(took);
        peer.stop().await?;
    }
    Ok(all)
}

async fn calls(peer: &Peer) -> peer::Result<Vec<f64>> {
    let mut all = Vec::new();
    for _ in 0..ROUNDS * 10 {
        let begin = Instant::now();
        peer.call(ping, ()).await?;
        all.push(begin.elapsed().as_secs_f64() * 1e6);
    }
    Ok(all)
}

#[tokio::main]
async fn main() -> peer::Result {
    let sshd = Sshd::start()?;
    let size = std::fs::metadata(std::env::current_exe()?)?.len();
    println!(
        "the executable has {:.1} MB",
        f64::from(u32::try_from(size)?) / 1e6
    );
    let mut table = Table::new();

    let here = table.median("here", &next(&Host::here()).await?, 1.0, "ms", None);
    let (_, bare) = start(sshd.host("hu")).await?;
    table.figure("ssh_bare_host", bare, "ms", None);
    // Other arguments need another connection, as another run does.
    let host = sshd.host("hu").args(["-o", "Compression=no"]);
    let (peer, first) = start(host.clone()).await?;
    table.figure("ssh_first", first, "ms", None);
    let ssh = table.median("ssh_next", &next(&host).await?, 1.0, "ms", Some(here));
    table.figure("ssh_next_over_here", ssh - here, "ms", None);
    table.median("ssh_call", &calls(&peer).await?, 1.0, "µs", None);
    let begin = Instant::now();
    let all: Vec<_> = (0..64).map(|_| tokio::spawn(start(host.clone()))).collect();
    for started in all {
        started.await??;
    }
    table.figure(
        "ssh_64_at_once",
        begin.elapsed().as_secs_f64() * 1e3,
        "ms",
        None,
    );
    let rows = [
        (
            "a node on a bare host: connect, copy the executable, start",
            "ssh_bare_host",
        ),
        ("the first node of a later run", "ssh_first"),
        ("the next node", "ssh_next"),
        ("64 nodes at once", "ssh_64_at_once"),
        ("call", "ssh_call"),
    ];
    table.markdown(
        &["what", "time"],
        rows.map(|(label, figure)| (label.to_owned(), vec![figure.to_owned()])),
    );
    marks::print(&table, &MARKS);
    Ok(())
}
