//! Wrong results behind successful replies. Each is adapted from the public report at its URL.

use orders::redis::Redis;
use peer::prelude::*;
use serde_json::{Value, json};

use crate::shop::{Shop, bug, either, postgres, redis};

/// The job is queued before the commit, so the worker does not find its row.
/// <https://github.com/n8n-io/n8n/issues/24050>
#[tokio::test]
async fn a_screened_order_is_paid() -> peer::Result {
    let (shop, _db) = Shop::start(&[bug("3"), ("FRAUD_CHECK_MS", "1500")]).await?;
    shop.buy("ada", "pot").await?;
    Ok(())
}

/// An ignored error aborts the transaction, whose commit then rolls back without an error.
/// <https://github.com/erleans/pgo/pull/131>
#[tokio::test]
async fn refunds_are_stored() -> peer::Result {
    let (shop, db) = Shop::start(&[bug("7")]).await?;
    for customer in [
        "ada@example.com",
        "accounts.payable@wholesale.example.com",
        "bob@example.com",
    ] {
        let id = shop.buy(customer, "tea").await?;
        shop.ok(&format!("POST /orders/{id}/refund"), "").await?;
    }
    assert_eq!(
        db.sql("SELECT count(*) FROM orders WHERE status = 'refunded'")
            .await?,
        "3"
    );
    Ok(())
}

/// The cache prefixes its keys when it reads and writes, but not when it deletes.
/// <https://github.com/jaredwray/cacheable/issues/709>
#[tokio::test]
async fn a_new_price_is_shown() -> peer::Result {
    let (db, cache) = (
        postgres().database().await?,
        peer::servers::redis().database().await?,
    );
    let shop = Shop::on(db.url(), cache.url(), &[bug("2")]).await?;
    assert_eq!(shop.ok("GET /products/tea", "").await?, "400");
    shop.ok("PUT /products/tea", "450").await?;
    shop.buy("ada", "tea").await?;
    assert_eq!(shop.ok("GET /customers/ada/total", "").await?, "450");
    assert_eq!(shop.ok("GET /products/tea", "").await?, "450");
    Ok(())
}

/// A retry has a new idempotency key, so the card is charged twice.
/// <https://github.com/square/square-mcp-server/issues/31>
#[peer_test]
async fn the_ledger_matches_the_order() -> peer::Result {
    let (shop, db) = Shop::start(&[bug("11"), ("GATEWAY_MS", "5000")]).await?;
    let id = shop.buy("ada", "tea,mug").await?;
    shop.ok(&format!("POST /orders/{id}/ship"), "").await?;
    shop.expect(&format!("GET /orders/{id}"), "shipped").await?;
    assert_eq!(db.sql("SELECT sum(cents) FROM charges").await?, "1547");
    Ok(())
}

/// Redis is full and may evict nothing. It refuses a job, and the caller is not told.
/// <https://github.com/chrisboulton/php-resque/issues/283>
#[tokio::test]
async fn an_order_is_paid_beside_cached_pages() -> peer::Result {
    let db = postgres().database().await?;
    let url = redis(&[
        "--maxmemory",
        "4mb",
        "--maxmemory-policy",
        either("noeviction", "allkeys-lru"),
    ])
    .await?;
    let shop = Shop::on(db.url(), &url, &[]).await?;
    shop.buy("ada", "tea").await?;
    Redis::connect(&url)
        .await
        .unwrap()
        .command(&["SETRANGE", "shop:pages", "5000000", "."])
        .await
        .unwrap();
    shop.buy("bob", "mug").await?;
    Ok(())
}

/// A large message exceeds a subscriber's output buffer, so Redis drops the connection and the
/// message.
/// <https://github.com/redis/redis/issues/3893>
#[peer_test]
async fn a_feed_adds_its_products() -> peer::Result {
    let db = postgres().database().await?;
    let url = redis(&[
        "--client-output-buffer-limit",
        "pubsub",
        either("64kb", "32mb"),
        "0",
        "0",
    ])
    .await?;
    let shop = Shop::on(db.url(), &url, &[]).await?;
    for (supplier, count) in [("assam", 3), ("yunnan", 400)] {
        let product = |n| json!({ "sku": format!("{supplier}-{n}"), "cents": 700, "text": "leaf ".repeat(100) });
        shop.ok(
            "POST /products",
            &(0..count).map(product).collect::<Value>().to_string(),
        )
        .await?;
        shop.expect(&format!("GET /products/{supplier}-2"), "700")
            .await?;
    }
    Ok(())
}
