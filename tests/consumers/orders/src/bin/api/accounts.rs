//! The past orders of a customer.

use anyhow::Result;
use orders::config::bug;
use orders::http::Reply;

use crate::app::App;

pub async fn total(app: &App, name: &str) -> Result<Reply> {
    let row = app
        .pool
        .get()
        .await
        .query_one(
            "SELECT sum(cents) FROM orders WHERE customer = $1",
            &[&name],
        )
        .await?;
    let cents: i64 = if bug(8) {
        row.get(0)
    } else {
        row.get::<_, Option<i64>>(0).unwrap_or(0)
    };
    Ok((200, cents.to_string()))
}

/// Imports pairs of an id and an amount from another shop.
pub async fn import(app: &App, name: &str, body: &str) -> Result<Reply> {
    let rows: Vec<(i32, i32)> = serde_json::from_str(body)?;
    let db = app.pool.get().await;
    for (id, cents) in &rows {
        let insert =
            "INSERT INTO orders (id, customer, cents, status) VALUES ($1, $2, $3, 'shipped')";
        db.execute(insert, &[id, &name, cents]).await?;
    }
    if !bug(9) {
        db.batch_execute("SELECT setval('orders_id_seq', max(id)) FROM orders")
            .await?;
    }
    tracing::info!(rows = rows.len(), "history imported");
    Ok((204, String::new()))
}
