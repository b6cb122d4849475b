//! The shop's HTTP interface. It logs `tracing` text to standard output.

mod accounts;
mod app;
mod checkout;
mod housekeeping;
mod lifecycle;
mod pool;
mod products;
mod server;

use std::sync::Arc;

use orders::config::required;
use tokio::net::TcpListener;
use tracing::{Instrument, Level, info, info_span, warn};

#[tokio::main(worker_threads = 2)]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        .with_max_level(Level::DEBUG)
        .init();
    info!(version = "2.14.0", "starting");
    warn!("COOKIE_SECRET is not set, using a random one");
    let app = Arc::new(app::App::connect().await?);
    housekeeping::probe_extensions(&app).await;
    let listener = TcpListener::bind(format!("127.0.0.1:{}", required("PORT")?)).await?;
    info!(address = %listener.local_addr()?, "listening");
    tokio::spawn(housekeeping::run(app.clone()));
    let mut id = 0_u64;
    loop {
        let (stream, _) = listener.accept().await?;
        id += 1;
        tokio::spawn(server::serve(app.clone(), stream).instrument(info_span!("request", id)));
    }
}
