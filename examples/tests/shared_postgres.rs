//! Gives each test of an existing suite a fresh database, and leaves the tests as they are. The
//! whole run shares one PostgreSQL, also under nextest.
//!
//! Needs the feature `servers`, PostgreSQL, and `tokio` with the feature `macros`.

use peer::servers::{Database, postgres};

async fn database() -> peer::Result<Database> {
    let postgres = postgres().migrations("examples/tests/migrations");
    Ok(postgres.database().await?)
}

#[tokio::test]
async fn stores_an_order() -> peer::Result {
    let db = database().await?; // your own client connects to `db.url()`
    let insert = "INSERT INTO orders (item) VALUES ('tea') RETURNING id, item";
    assert_eq!(db.sql(insert).await?, "1|tea");
    Ok(())
}

#[tokio::test]
async fn sees_no_order_of_another_test() -> peer::Result {
    let db = database().await?;
    assert_eq!(db.sql("SELECT count(*) FROM orders").await?, "0");
    Ok(())
}
