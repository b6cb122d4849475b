//! Background work, whose warnings and errors are harmless.

use std::sync::Arc;
use std::time::Duration;

use tracing::{debug, error, warn};

use crate::app::App;

pub async fn probe_extensions(app: &App) {
    if let Err(error) = app
        .pool
        .get()
        .await
        .batch_execute("SELECT similarity('a', 'b')")
        .await
    {
        warn!(%error, "pg_trgm is unavailable, fuzzy search is off");
    }
}

pub async fn run(app: Arc<App>) {
    for tick in 1..=u64::MAX {
        tokio::time::sleep(Duration::from_millis(300)).await;
        debug!(available = app.pool.available(), "pool statistics");
        if tick % 5 == 2 {
            error!(
                spans = 3 + tick % 7,
                "failed to export traces: collector unavailable"
            );
        }
        if tick % 11 == 7 {
            warn!(
                age_hours = 26,
                "exchange rates are stale, keeping the bundled ones"
            );
        }
    }
}
