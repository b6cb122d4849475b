//! Cuts the power of PostgreSQL after a service has confirmed an order. Needs the features
//! `servers` and `faults`.

use peer::prelude::*;
use peer::servers::{Server, postgres};

/// Stands for your service, which connects to `db.url()`.
async fn place_order(db: &Server) -> peer::Result<String> {
    let insert = "INSERT INTO orders (item) VALUES ('tea') RETURNING id";
    Ok(db.sql(insert).await?)
}

#[peer_test(disks)]
async fn a_confirmed_order_survives() -> peer::Result {
    // With `SYNCHRONOUS_COMMIT=off`, PostgreSQL loses the order.
    let commit = std::env::var("SYNCHRONOUS_COMMIT").unwrap_or("on".into());
    let db = postgres()
        .migrations("examples/tests/migrations")
        .setting("synchronous_commit", commit)
        .start()
        .await?;

    // On a slow disk, the power loss comes before any sync that the commit has not waited for.
    db.disk().delay_syncs(Duration::from_secs(2)).await?;
    let order = place_order(&db).await?;
    db.power_off().await?;

    db.disk().heal().await?;
    db.restart().await?;
    let stored = db.sql("SELECT id FROM orders").await?;
    assert_eq!(stored, order, "the confirmed order is lost");
    Ok(())
}
