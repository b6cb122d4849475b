// tests/common/mod.rs
pub async fn migrate(url: &str) -> peer::Result {
    let pool = sqlx::PgPool::connect(url).await?;
    Ok(sqlx::migrate!().run(&pool).await?)
}
