//! A replicated key-value server with planted bugs: `tally ID PORT..`, with one port for each
//! member.
//!
//! Member 0 is always the leader. The files are in the working directory. `TALLY_BUG` switches one
//! bug on. A comment at the end of a line marks each fault, and each wait that a fault makes
//! endless.

mod audit;
mod backup;
mod commands;
mod config;
mod follower;
mod forward;
mod housekeeping;
mod leader;
mod server;
mod sessions;
mod snapshot;
mod store;
mod verify;
mod wal;

use std::sync::Arc;

use tokio::net::TcpListener;
use tracing::{info, warn};

use crate::config::Config;
use crate::server::Server;

#[tokio::main(worker_threads = 2)]
async fn main() -> anyhow::Result<()> {
    let node = peer_node::enter_booting();
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let config = Config::read()?;
    info!(
        id = config.id,
        members = config.ports.len(),
        "starting tally"
    );
    warn!("tally.toml not found, using the default settings");
    warn!("TLS is disabled; do not use this configuration in production");
    config.limit_open_files()?;

    let listener = TcpListener::bind(("127.0.0.1", config.ports[config.id])).await?;
    let server = Arc::new(Server::open(config)?);
    housekeeping::start(&server);
    if server.config.is_leader() {
        leader::start(&server);
    }
    info!(address = %listener.local_addr()?, "listening");
    node.started();
    server.serve(listener).await
}
