//! Errors and panics. Each is adapted from the public report at its URL.

use peer::prelude::*;
use serde_json::json;

use crate::shop::{Shop, bug, either, postgres, redis};

/// An import writes explicit ids and leaves the sequence behind.
/// <https://github.com/directus/directus/issues/6321>
#[tokio::test]
async fn a_migrated_customer_can_order() -> peer::Result {
    let (shop, _db) = Shop::start(&[bug("9")]).await?;
    shop.ok("POST /customers/ada/history", "[[3, 800], [4, 1200]]")
        .await?;
    for item in ["tea", "mug", "pot"] {
        shop.buy("ada", item).await?;
    }
    Ok(())
}

/// Two checkouts lock the same products in opposite orders.
/// <https://github.com/django-oscar/django-oscar/pull/4594>
#[peer_test]
async fn two_customers_order_at_once() -> peer::Result {
    let (shop, db) = Shop::start(&[bug("4"), ("WAREHOUSE_MS", "800")]).await?;
    let (first, second) = tokio::join!(
        shop.order(json!({ "items": "tea,mug" })),
        shop.order(json!({ "items": "mug,tea" }))
    );
    assert_ne!(first?, second?);
    assert_eq!(
        db.sql("SELECT stock FROM products WHERE sku = 'tea'")
            .await?,
        "48"
    );
    Ok(())
}

/// A prepared `SELECT *` breaks when a migration adds a column.
/// <https://github.com/doublewordai/control-layer/pull/1758>
#[tokio::test]
async fn the_shop_stays_open_during_a_migration() -> peer::Result {
    let (shop, db) = Shop::start(&[bug("1")]).await?;
    let before = shop.ok("GET /products", "").await?;
    db.sql("ALTER TABLE products ADD COLUMN grams int").await?;
    shop.buy("ada", "tea").await?;
    assert_eq!(shop.send("GET /products", "").await?, (200, before));
    Ok(())
}

/// A job keeps its transaction open for longer than the server allows.
/// <https://github.com/msolli/proletarian/issues/26>
#[tokio::test]
async fn an_order_ships_with_a_slow_carrier() -> peer::Result {
    let db = postgres()
        .setting("idle_in_transaction_session_timeout", either("1s", "1min"))
        .start()
        .await?;
    let shop = Shop::on(db.url(), &redis(&[]).await?, &[("CARRIER_MS", "2000")]).await?;
    let id = shop.buy("ada", "mug").await?;
    shop.ok(&format!("POST /orders/{id}/ship"), "").await?;
    shop.expect(&format!("GET /orders/{id}"), "shipped").await
}

/// The sum of no rows is NULL, and the handler panics when it reads an integer.
/// <https://github.com/rust-postgres/rust-postgres/issues/170>
#[tokio::test]
async fn each_customer_has_a_total() {
    let (shop, _db) = Shop::start(&[bug("8")]).await.unwrap();
    shop.buy("ada", "tea,mug").await.unwrap();
    for (customer, total) in [("ada", "1300"), ("bob", "0")] {
        assert_eq!(
            shop.ok(&format!("GET /customers/{customer}/total"), "")
                .await
                .unwrap(),
            total
        );
    }
}

/// A text is cut inside a character, and the panic ends the worker.
/// <https://github.com/qltysh/qlty/pull/1955>
#[tokio::test]
async fn a_gift_is_shipped() -> peer::Result {
    let (shop, _db) = Shop::start(&[bug("12")]).await?;
    let id = shop
        .order(json!({ "items": "pot", "note": "Alles Gute, liebe Käthe!" }))
        .await?;
    shop.ok(&format!("POST /orders/{id}/ship"), "").await?;
    shop.expect(&format!("GET /orders/{id}"), "shipped").await
}
