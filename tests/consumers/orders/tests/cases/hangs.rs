//! Requests and jobs that never end. Each is adapted from the public report at its URL.

use peer::prelude::*;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::shop::{PATIENCE, Shop, bug, postgres, redis};

/// After an early return, a connection goes back to the pool with its transaction and its row lock.
/// <https://github.com/oracle/rust-oracledb/issues/15>
#[tokio::test]
async fn an_order_ships_after_a_late_cancellation() -> peer::Result {
    let (shop, _db) = Shop::start(&[bug("5")]).await?;
    let id = shop.buy("ada", "tea").await?;
    assert_eq!(
        shop.send(&format!("POST /orders/{id}/cancel"), "").await?.0,
        409
    );
    shop.ok(&format!("POST /orders/{id}/ship"), "").await?;
    shop.expect(&format!("GET /orders/{id}"), "shipped").await
}

/// A handler holds the pool's last connection while it waits for another.
/// <https://github.com/statechannels/statechannels/pull/2749>
#[tokio::test]
async fn a_small_instance_refunds() -> peer::Result {
    let db = postgres().start().await?;
    let shop = Shop::on(
        db.url(),
        &redis(&[]).await?,
        &[bug("6"), ("POOL_SIZE", "1")],
    )
    .await?;
    let id = shop.buy("ada", "mug").await?;
    timeout(PATIENCE, shop.ok(&format!("POST /orders/{id}/refund"), "")).await??;
    assert_eq!(db.sql("SELECT action FROM audit").await?, "refund");
    Ok(())
}

/// After a miss, a cache takes its write lock while it still holds the read lock.
/// <https://github.com/kaspanet/rusty-kaspa/pull/85>
#[peer_test(timetrap = "10s")]
async fn an_order_from_abroad_is_paid() -> peer::Result {
    let (shop, db) = Shop::start(&[bug("13")]).await?;
    shop.buy("ada", "tea").await?;
    let id = shop
        .order(json!({ "items": "tea", "country": "DK" }))
        .await?;
    while shop.ok(&format!("GET /orders/{id}"), "").await? != "paid" {
        sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(db.sql("SELECT max(cents) FROM charges").await?, "500");
    Ok(())
}

/// The worker ignores the database number of its URL, and waits on an empty queue.
/// <https://github.com/OptimalBits/bull/issues/717>
#[peer_test]
async fn a_staging_shop_takes_payments() -> peer::Result {
    let db = postgres().start().await?;
    let shop = Shop::on(db.url(), &format!("{}/3", redis(&[]).await?), &[bug("10")]).await?;
    shop.buy("ada", "tea").await?;
    Ok(())
}
