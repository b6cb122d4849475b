//! What happens to an order after its checkout.

use anyhow::Result;
use orders::config::bug;
use orders::http::Reply;
use tokio_postgres::Client;
use tracing::info;

use crate::app::App;

pub async fn status(app: &App, id: i32) -> Result<Reply> {
    let row = app
        .pool
        .get()
        .await
        .query_opt("SELECT status FROM orders WHERE id = $1", &[&id])
        .await?;
    Ok(row.map_or_else(|| (404, "not found".into()), |row| (200, row.get(0))))
}

pub async fn ship(app: &App, id: i32) -> Result<Reply> {
    app.enqueue("ship", id).await;
    Ok((202, String::new()))
}

pub async fn cancel(app: &App, id: i32) -> Result<Reply> {
    let db = app.pool.get().await;
    db.batch_execute("BEGIN").await?;
    let row = db
        .query_opt("SELECT status FROM orders WHERE id = $1 FOR UPDATE", &[&id])
        .await?;
    if row.is_none_or(|row| row.get::<_, &str>(0) != "new") {
        if !bug(5) {
            db.batch_execute("ROLLBACK").await?;
        }
        return Ok((409, "too late".into()));
    }
    db.execute(
        "UPDATE orders SET status = 'cancelled' WHERE id = $1",
        &[&id],
    )
    .await?;
    db.batch_execute("COMMIT").await?;
    Ok((204, String::new()))
}

pub async fn refund(app: &App, id: i32) -> Result<Reply> {
    let db = app.pool.get().await;
    db.batch_execute("BEGIN").await?;
    db.execute(
        "UPDATE orders SET status = 'refunded' WHERE id = $1",
        &[&id],
    )
    .await?;
    if bug(6) {
        let other = app.pool.get().await;
        audit(&other, id, "refund").await;
    } else {
        audit(&db, id, "refund").await;
    }
    db.batch_execute("COMMIT").await?;
    info!(order = id, "order refunded");
    Ok((204, String::new()))
}

/// Records an action if it can.
async fn audit(db: &Client, id: i32, action: &str) {
    let actor = if bug(7) {
        "customer"
    } else {
        "left(customer, 32)"
    };
    let insert = format!("INSERT INTO audit SELECT id, {actor}, $2 FROM orders WHERE id = $1");
    let _ = db.execute(&insert, &[&id, &action]).await;
}
