//! Charges an order. The table `charges` stands for the ledger of the payment provider.

use std::time::Duration;

use anyhow::Result;
use orders::config::{bug, external_call};
use tokio::time::timeout;
use tokio_postgres::Client;

use crate::log::log;

pub async fn charge(db: &Client, id: i32, cents: i32) -> Result<()> {
    for (attempt, latency) in (1..).zip(["GATEWAY_MS", "GATEWAY_RETRY_MS"]) {
        let key = if bug(11) {
            format!("pay-{id}-{attempt}")
        } else {
            format!("pay-{id}")
        };
        log!(
            "info",
            "charging card",
            order = id,
            cents = cents,
            idempotency_key = key
        );
        db.execute(
            "INSERT INTO charges VALUES ($1, $2, $3) ON CONFLICT DO NOTHING",
            &[&key, &id, &cents],
        )
        .await?;
        if timeout(Duration::from_millis(400), external_call(latency))
            .await
            .is_ok()
        {
            db.execute("UPDATE orders SET status = 'paid' WHERE id = $1", &[&id])
                .await?;
            log!("warn", "receipt not sent: no mail transport", order = id);
            return Ok(());
        }
        log!(
            "warn",
            "gateway timed out, retrying",
            order = id,
            attempt = attempt
        );
    }
    anyhow::bail!("the gateway does not answer")
}
