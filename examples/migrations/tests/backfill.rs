mod common;

use peer::servers::postgres;

/// Applies the migrations before the one under test, which has the version 2.
async fn migrate_to_old_schema(url: &str) -> peer::Result {
    let pool = sqlx::PgPool::connect(url).await?;
    Ok(sqlx::migrate!().run_to(1, &pool).await?)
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
