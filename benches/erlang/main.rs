//! Measures nodes of Rust as peers of Erlang beside Erlang's own, and nodes of Erlang as peers of
//! Rust.
//!
//! `cargo bench --bench erlang --features erlang` needs `erlang-base`.
#![expect(clippy::print_stdout, reason = "a bench is read on a terminal")]

use std::time::Instant;

use peer::erlang::Erlang;
use peer::prelude::*;
use support::bench::marks::{Mark, at_most};
use support::bench::table::{Row, Table, compared};
use support::bench::{cpu, marks};

type Outcome<T = ()> = peer::Result<T>;

const MARKS: [Mark; 9] = [
    at_most(
        "boot on standard I/O: at most a tenth of Erlang's",
        "rust_standard_io_boot",
        "erl_standard_io_boot",
        0.1,
    ),
    at_most(
        "boot on TCP: at most a tenth of Erlang's",
        "rust_tcp_boot",
        "erl_tcp_boot",
        0.1,
    ),
    at_most(
        "boot on distribution: at most a tenth of Erlang's",
        "rust_dist_boot",
        "erl_dist_boot",
        0.1,
    ),
    at_most(
        "call on standard I/O: at most 0.7x of Erlang's",
        "rust_standard_io_call",
        "erl_standard_io_call",
        0.7,
    ),
    at_most(
        "call on TCP: at most 0.7x of Erlang's",
        "rust_tcp_call",
        "erl_tcp_call",
        0.7,
    ),
    at_most(
        "call on distribution: at most 1.1x of Erlang's",
        "rust_dist_call",
        "erl_dist_call",
        1.1,
    ),
    at_most(
        "1 MiB on standard I/O: at most 0.7x of Erlang's",
        "rust_standard_io_1MiB",
        "erl_standard_io_1MiB",
        0.7,
    ),
    at_most(
        "call of an Erlang peer on standard I/O: at most 1.1x of OTP's",
        "peer_to_erl_standard_io",
        "otp_to_erl_standard_io",
        1.1,
    ),
    at_most(
        "call of an Erlang peer on TCP: at most 1.1x of OTP's",
        "peer_to_erl_tcp",
        "otp_to_erl_tcp",
        1.1,
    ),
];

#[remote(erlang = "bench")]
fn abs(number: i64) -> i64 {
    number.abs()
}

#[remote(erlang = "bench")]
fn echo(bytes: Vec<u8>) -> Vec<u8> {
    bytes
}

#[tokio::main]
async fn main() -> peer::Result {
    let _node = peer::node::enter();
    if peer::node::is_node() {
        // A peer of the script below.
        return std::future::pending().await;
    }
    for (is_bound, title) in [
        (false, "on all CPUs"),
        (true, "on one CPU, where a latency is work"),
    ] {
        println!("\n== {title}");
        cpu::bind(is_bound)?;
        measure().await?;
    }
    Ok(())
}

async fn measure() -> Outcome {
    let mut table = Table::new();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/erlang/peers.escript");
    // Its EPMD serves the script, so that no daemon is left.
    let cluster = peer::erlang::node().start().await?;
    let options = StartOptions::new()
        .program(support::installed::installed("escript", "erlang-base"))
        .args([script.as_ref(), std::env::current_exe()?.as_os_str()])
        .env([("ERL_EPMD_PORT", cluster.epmd_port().to_string())]);
    let escript = peer::start(options.clone()).await?;
    escript.gone().await;
    for line in escript.output() {
        let words: Vec<&str> = line.text().split(' ').collect();
        match words[..] {
            [name, figure, unit] if figure.parse::<f64>().is_ok() => {
                table.figure(name, figure.parse()?, unit, None);
            }
            _ => println!("{}", line.text()),
        }
    }
    for (kind, connection) in [
        ("standard_io", Connection::StandardIo),
        ("tcp", Connection::Tcp(0)),
    ] {
        let otp = peer::start(
            options
                .clone()
                .args([script, "turns", kind])
                .input(Input::Fed),
        )
        .await?;
        let node = ct_peer!({ erlang: Erlang::new(), connection: connection }).await?;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..30 {
            otp.input("\n")?;
            theirs.push(otp.next_line().await?.text().parse()?);
            for _ in 0..250 {
                let begin = Instant::now();
                let _: i64 = node.apply("erlang", "abs", (1,)).await?;
                ours.push(begin.elapsed().as_secs_f64() * 1e6);
            }
        }
        table.median(format!("otp_to_erl_{kind}"), &theirs, 1.0, "µs", None);
        table.median(format!("peer_to_erl_{kind}"), &ours, 1.0, "µs", None);
        node.stop().await?;
        otp.kill().await?;
    }
    table.markdown(&["what", "Rust", "`erl`", "ratio"], rows());
    marks::print(&table, &MARKS);
    Ok(())
}

fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (label, ours, theirs) in [
        ("as a peer: boot", "rust_*_boot", "erl_*_boot"),
        ("as a peer: call", "rust_*_call", "erl_*_call"),
        ("as a peer: 1 MiB echoed", "rust_*_1MiB", "erl_*_1MiB"),
        ("as the origin: call", "peer_to_erl_*", "otp_to_erl_*"),
    ] {
        for (kind, connection) in [
            ("standard_io", "standard I/O"),
            ("tcp", "TCP"),
            ("dist", "distribution"),
        ] {
            rows.push(compared(
                &format!("{label}, {connection}"),
                &ours.replace('*', kind),
                &theirs.replace('*', kind),
            ));
        }
    }
    rows
}
