//! Erlang nodes as peers of a Rust origin, over each connection.
//!
//! `newer_otp` runs the tests of this module again, with other releases of OTP.

mod boots;
mod calls;
mod data;
mod ends;
mod hangs;
mod input_and_output;
mod otp_lookup;
mod otp_options;
mod settings;
mod signals;
mod wrappers;

use peer::erlang::Erlang;
use peer::prelude::*;
use support::installed::installed;

use super::CONNECTIONS;

/// The options of an Erlang node. Ignores the test if Erlang is not installed.
fn options(connection: Connection) -> StartOptions {
    installed("erl", "erlang-base");
    StartOptions::new()
        .name(ct_peer_name!())
        .erlang(Erlang::new())
        .connection(connection)
}

/// Like [`options`], for a node with these settings that is controlled over its standard I/O.
fn options_with(settings: Erlang) -> StartOptions {
    options(Connection::StandardIo).erlang(settings)
}

/// Starts one node for each connection.
async fn start_nodes() -> peer::Result<Vec<Peer>> {
    let mut nodes = Vec::new();
    for connection in CONNECTIONS {
        nodes.push(peer::start_link(options(connection)).await?);
    }
    Ok(nodes)
}
