//! Erlang and Elixir nodes as peers, and Rust nodes as peers of Erlang, with the real `erl`.

mod book;
mod cluster;
mod distribution;
mod like_erl;
mod mydb;
mod newer_otp;
mod origin;
mod prefix;
mod releases;
mod rust_peers;
mod terms;

use peer::prelude::*;

/// The control connections of an Erlang node.
const CONNECTIONS: [Connection; 3] = [
    Connection::StandardIo,
    Connection::Tcp(0),
    Connection::Distribution,
];

/// The path of a script in `tests/fixtures/programs/erlang`.
fn script(name: &str) -> std::path::PathBuf {
    support::root()
        .join("tests/fixtures/programs/erlang")
        .join(name)
}

/// The lines that a peer has printed so far.
fn output_lines(peer: &Peer) -> Vec<String> {
    let output = peer.output();
    output.iter().map(|line| line.text().to_owned()).collect()
}
