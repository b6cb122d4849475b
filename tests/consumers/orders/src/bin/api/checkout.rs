//! Places an order.

use anyhow::{Result, anyhow};
use orders::config::{bug, external_call};
use orders::http::Reply;
use serde_json::Value;
use tokio_postgres::Client;
use tracing::{debug, info, warn};

use crate::app::App;

pub async fn place(app: &App, order: &Value) -> Result<Reply> {
    let db = app.pool.get().await;
    db.batch_execute("BEGIN").await?;
    let stored = store(&db, order).await;
    let Ok(Some(id)) = stored else {
        db.batch_execute("ROLLBACK").await?;
        return stored
            .map(|_| (409, "unavailable".into()))
            .map_err(|error| anyhow!("checkout: {error:#}"));
    };
    if bug(3) {
        app.enqueue("charge", id).await;
    }
    external_call("FRAUD_CHECK_MS").await;
    db.batch_execute("COMMIT").await?;
    if !bug(3) {
        app.enqueue("charge", id).await;
    }
    info!(order = id, "order placed");
    Ok((201, id.to_string()))
}

/// Returns the order's id, or `None` if an item is sold out.
async fn store(db: &Client, order: &Value) -> Result<Option<i32>> {
    let field = |name: &str, default| order[name].as_str().unwrap_or(default);
    let mut items: Vec<_> = field("items", "").split(',').collect();
    if !bug(4) {
        items.sort_unstable();
    }
    let mut cents = 0_i32;
    for sku in items {
        let reserve =
            "UPDATE products SET stock = stock - 1 WHERE sku = $1 AND stock > 0 RETURNING cents";
        let Some(row) = db.query_opt(reserve, &[&sku]).await? else {
            warn!(sku, "item is out of stock");
            return Ok(None);
        };
        cents += row.get::<_, i32>(0);
        external_call("WAREHOUSE_MS").await;
        debug!(sku, "item reserved");
    }
    let insert =
        "INSERT INTO orders (customer, country, note, cents) VALUES ($1, $2, $3, $4) RETURNING id";
    let (customer, country, note) = (
        field("customer", "guest"),
        field("country", "DE"),
        field("note", ""),
    );
    Ok(Some(
        db.query_one(insert, &[&customer, &country, &note, &cents])
            .await?
            .get(0),
    ))
}
