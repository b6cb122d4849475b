mod common;

use peer::prelude::*;
use peer::servers::postgres;

#[tokio::test]
async fn the_service_finds_its_migrations_applied() -> peer::Result {
    let db = postgres().migrate_with(common::migrate).database().await?;
    ct_peer!({
        program: env!("CARGO_BIN_EXE_accounts"),
        env: [("DATABASE_URL", db.url())],
        ready: Ready::Line("ready"),
    })
    .await?;
    assert_eq!(db.sql("SELECT name FROM users").await?, "admin");
    Ok(())
}

#[tokio::test]
async fn fixtures_follow_the_migrations() -> peer::Result {
    let db = postgres()
        .migrate_with(common::migrate)
        .fixtures(["tests/users.sql"])
        .database()
        .await?;
    assert_eq!(db.sql("SELECT count(*) FROM users").await?, "3");
    Ok(())
}
