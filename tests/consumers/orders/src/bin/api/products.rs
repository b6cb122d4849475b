//! Products and their cached prices.

use anyhow::Result;
use orders::config::bug;
use orders::http::Reply;
use tokio_postgres::{Client, Statement};
use tracing::{debug, info};

use crate::app::App;

/// The query of the front page, on a connection of its own.
pub struct Listing(Client, Statement);

impl Listing {
    pub async fn prepare() -> Result<Self> {
        let db = orders::postgres::connect().await?;
        let columns = if bug(1) { "*" } else { "sku" };
        let statement = db
            .prepare(&format!("SELECT {columns} FROM products ORDER BY sku"))
            .await?;
        Ok(Self(db, statement))
    }

    pub async fn read(&self) -> Result<Reply> {
        let rows = self.0.query(&self.1, &[]).await?;
        Ok((
            200,
            rows.iter()
                .map(|row| row.get("sku"))
                .collect::<Vec<&str>>()
                .join(","),
        ))
    }
}

pub async fn price(app: &App, sku: &str) -> Result<Reply> {
    let key = format!("shop:price:{sku}");
    if let Some(cents) = app.redis(&["GET", &key]).await? {
        debug!(%key, "cache hit");
        return Ok((200, cents));
    }
    debug!(%key, "cache miss");
    let row = app
        .pool
        .get()
        .await
        .query_opt("SELECT cents::text FROM products WHERE sku = $1", &[&sku])
        .await?;
    let Some(row) = row else {
        return Ok((404, "not found".into()));
    };
    app.redis(&["SETEX", &key, "300", row.get(0)]).await?;
    Ok((200, row.get(0)))
}

pub async fn set_price(app: &App, sku: &str, cents: i32) -> Result<Reply> {
    app.pool
        .get()
        .await
        .execute(
            "UPDATE products SET cents = $2 WHERE sku = $1",
            &[&sku, &cents],
        )
        .await?;
    let key = format!("{}price:{sku}", if bug(2) { "" } else { "shop:" });
    let removed = app.redis(&["DEL", &key]).await?.unwrap_or_default();
    debug!(%key, %removed, "cache invalidated");
    Ok((204, String::new()))
}

/// Hands a supplier's feed to the worker.
pub async fn publish(app: &App, feed: &str) -> Result<Reply> {
    app.redis(&["PUBLISH", "feeds", feed]).await?;
    info!(bytes = feed.len(), "feed published");
    Ok((202, String::new()))
}
