//! Mistaken tests of a healthy service.

use peer::prelude::*;
use serde_json::json;
use tokio::time::timeout;

use crate::shop::{PATIENCE, Shop, postgres, redis};

/// The test forgets the tax.
#[tokio::test]
async fn the_card_is_charged() -> peer::Result {
    let (shop, db) = Shop::start(&[]).await?;
    shop.buy("ada", "tea,mug").await?;
    assert_eq!(db.sql("SELECT cents FROM charges").await?, "1300");
    Ok(())
}

/// The test does not wait for the worker.
#[tokio::test]
async fn a_paid_order_is_shipped() -> peer::Result {
    let (shop, _db) = Shop::start(&[("CARRIER_MS", "3000")]).await?;
    let id = shop.buy("ada", "tea").await?;
    shop.ok(&format!("POST /orders/{id}/ship"), "").await?;
    assert_eq!(shop.ok(&format!("GET /orders/{id}"), "").await?, "shipped");
    Ok(())
}

/// The test waits for a status that the service spells differently.
#[tokio::test]
async fn a_parcel_leaves() -> peer::Result {
    let (shop, _db) = Shop::start(&[]).await?;
    let id = shop.buy("ada", "mug").await?;
    shop.ok(&format!("POST /orders/{id}/ship"), "").await?;
    shop.expect(&format!("GET /orders/{id}"), "dispatched")
        .await
}

/// The test counts an order that was rightly refused.
#[peer_test]
async fn the_last_item_is_sold_once() -> peer::Result {
    let db = postgres().start().await?;
    let shop = Shop::on(db.url(), &redis(&[]).await?, &[]).await?;
    shop.buy("ada", "pot").await?;
    assert_eq!(
        shop.send("POST /orders", &json!({ "items": "pot" }).to_string())
            .await?
            .0,
        409
    );
    shop.buy("bob", "mug").await?;
    assert_eq!(db.sql("SELECT count(*) FROM orders").await?, "3");
    Ok(())
}

/// The test misspells a path.
#[tokio::test]
async fn a_total_covers_all_orders() {
    let (shop, _db) = Shop::start(&[]).await.unwrap();
    for item in ["tea", "mug", "tea"] {
        shop.buy("ada", item).await.unwrap();
    }
    assert_eq!(
        shop.ok("GET /customer/ada/total", "").await.unwrap(),
        "1700"
    );
}

/// The test reads a channel to its end while it still holds the sender.
#[peer_test]
async fn orders_have_distinct_ids() -> peer::Result {
    let (shop, _db) = Shop::start(&[]).await?;
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    for customer in ["ada", "bob", "cy"] {
        sender.send(shop.buy(customer, "tea").await?)?;
    }
    let mut ids = Vec::new();
    while let Some(id) = timeout(PATIENCE, receiver.recv()).await? {
        ids.push(id);
    }
    assert_eq!(ids, ["1", "2", "3"]);
    Ok(())
}
