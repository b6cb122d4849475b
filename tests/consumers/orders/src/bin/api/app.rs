//! The connections that all requests share.

use anyhow::Result;
use orders::config::{number, required};
use orders::redis::Redis;
use tokio::sync::Mutex;
use tracing::{debug, info, warn};

use crate::pool::Pool;
use crate::products::Listing;

pub struct App {
    pub pool: Pool,
    pub listing: Listing,
    redis: Mutex<Redis>,
}

impl App {
    pub async fn connect() -> Result<Self> {
        let url = required("REDIS_URL")?;
        let redis = Mutex::new(Redis::connect(&url).await?);
        info!(%url, "connected to redis");
        Ok(Self {
            pool: Pool::open(number("POOL_SIZE", 2)).await?,
            listing: Listing::prepare().await?,
            redis,
        })
    }

    pub async fn redis(&self, words: &[&str]) -> Result<Option<String>> {
        self.redis.lock().await.command(words).await
    }

    pub async fn enqueue(&self, kind: &str, order: i32) {
        match self
            .redis(&["LPUSH", "jobs", &format!("{kind} {order}")])
            .await
        {
            Ok(_) => debug!(kind, order, "job enqueued"),
            Err(error) => warn!(%error, "redis command failed"),
        }
    }
}
