//! Cuts the power of PostgreSQL after a service has confirmed an order. Needs the features
//! `servers` and `faults`.

use peer::prelude::*;
use peer::servers::{Server, postgres};

/// Stands for your service, which connects to `db.url()`.
async fn place_order(db: &Server) -> peer::Result<String> {
    Ok(db
        .sql("INSERT INTO orders (item) VALUES ('tea') RETURNING id")
        .await?)
}

#[peer_test(disks)]
async fn a_confirmed_order_survives() -> peer::Result {
    let commit = std::env::var("SYNCHRONOUS_COMMIT").unwrap_or("on".into()); // "off" loses the order
    let db = postgres()
        .migrations("examples/tests/migrations")
        .setting("synchronous_commit", commit)
        .start()
        .await?;
    db.disk().delay_syncs(Duration::from_secs(2)).await?; // a slow disk leaves nothing to luck
    let order = place_order(&db).await?;
    db.power_off().await?;
    db.disk().heal().await?;
    db.restart().await?;
    assert_eq!(
        db.sql("SELECT id FROM orders").await?,
        order,
        "the confirmed order is lost"
    );
    Ok(())
}
