mod common;

use peer::servers::postgres;
use sqlx::migrate::Migrate;
use sqlx::{Connection, PgConnection};

/// Applies the migrations before the one under test, which has the version 2.
async fn migrate_to_old_schema(url: &str) -> peer::Result {
    let mut connection = PgConnection::connect(url).await?;
    connection.ensure_migrations_table().await?;
    for migration in sqlx::migrate!().iter() {
        if migration.version < 2 && migration.migration_type.is_up_migration() {
            connection.apply(migration).await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn existing_users_get_their_initial() -> peer::Result {
    let db = postgres()
        .migrate_with(migrate_to_old_schema)
        .migrations("tests/users.sql") // rows in the old schema
        .migrate_with(common::migrate) // the remaining migrations
        .database()
        .await?;

    let users = db.sql("SELECT name, initial FROM users ORDER BY name");
    assert_eq!(users.await?, "admin|A\nalice|A\nbob|B");
    Ok(())
}
