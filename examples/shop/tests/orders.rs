// tests/orders.rs
mod common;

use peer::prelude::*;

#[peer_test]
async fn the_shop_stores_an_order() -> peer::Result {
    let postgres = peer::servers::postgres().migrate_with(common::migrate);
    let db = postgres.database().await?; // a fresh database

    let port = free_port()?;
    ct_peer!({
        program: env!("CARGO_BIN_EXE_shop"), // your service
        args: [port],
        env: [("DATABASE_URL", db.url())],
        ready: Ready::Tcp(port),
    })
    .await?;

    let url = format!("http://127.0.0.1:{port}/orders");
    let mut curl = std::process::Command::new("curl");
    curl.args(["-fsS", "--data", "tea", &url]);
    peer::run(curl).await?;

    assert_eq!(db.sql("SELECT item FROM orders").await?, "tea");
    Ok(())
}
