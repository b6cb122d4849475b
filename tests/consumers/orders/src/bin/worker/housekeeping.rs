//! Background work, whose warnings and errors are harmless.

use std::time::Duration;

use crate::log::log;

pub async fn register_schedule(db: &tokio_postgres::Client) {
    if db
        .batch_execute("INSERT INTO schedules VALUES ('daily-digest')")
        .await
        .is_err()
    {
        log!(
            "info",
            "schedule is already registered",
            name = "daily-digest"
        );
    }
}

pub fn refresh_feature_flags() {
    log!(
        "error",
        "could not refresh feature flags, using defaults",
        error = "missing SDK key"
    );
}

pub async fn run() {
    for tick in 0..=u64::MAX {
        log!("info", "heartbeat", beat = tick, errors = 0);
        if tick % 4 == 0 {
            refresh_feature_flags();
        }
        if tick % 6 == 3 {
            log!(
                "warn",
                "metrics buffer is full, dropping samples",
                dropped = 17 + tick
            );
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
