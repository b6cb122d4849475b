//! Periodic tasks. Their failures are harmless.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{error, info, warn};

use crate::server::Server;

pub fn start(server: &Arc<Server>) {
    let server = server.clone();
    every(Duration::from_millis(300), move || {
        let index = server.store.read().unwrap().index;
        info!(index, leader = server.config.is_leader(), "heartbeat");
    });
    every(Duration::from_millis(700), || {
        if let Err(error) = fs::write("metrics/tally.prom", "tally_up 1\n") {
            warn!(%error, "cannot export the metrics");
        }
    });
    every(Duration::from_millis(1900), || {
        error!("usage report not sent: no endpoint is configured")
    });
}

fn every(period: Duration, job: impl Fn() + Send + 'static) {
    tokio::spawn(async move {
        loop {
            sleep(period).await;
            job();
        }
    });
}
