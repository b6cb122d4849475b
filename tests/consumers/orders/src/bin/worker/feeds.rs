//! Adds the products of suppliers' feeds.

use anyhow::Result;
use orders::redis::Redis;

use crate::log::log;

pub async fn subscribe(url: &str) -> Result<Redis> {
    let mut redis = Redis::connect(url).await?;
    redis.command(&["SUBSCRIBE", "feeds"]).await?;
    log!("debug", "subscribed", channel = "feeds");
    Ok(redis)
}

pub async fn follow(mut redis: Redis, url: String) -> Result<()> {
    loop {
        while let Ok(Some(feed)) = redis.receive().await {
            match apply(&feed).await {
                Ok(added) => log!("info", "feed applied", added = added),
                Err(error) => log!("error", "feed rejected", error = format!("{error:#}")),
            }
        }
        redis = subscribe(&url).await?;
    }
}

async fn apply(feed: &str) -> Result<u64> {
    let insert = "INSERT INTO products SELECT * FROM json_to_recordset($1::text::json) AS feed(sku \
                  text, cents int)";
    Ok(orders::postgres::connect()
        .await?
        .execute(insert, &[&feed])
        .await?)
}
