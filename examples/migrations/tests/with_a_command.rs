use peer::servers::postgres;

#[tokio::test]
async fn the_tool_records_its_versions() -> peer::Result {
    let mut sqlx = std::process::Command::new("sqlx");
    sqlx.args(["migrate", "run"]);
    let db = postgres().migrate_with(sqlx).database().await?;
    assert_eq!(db.sql("SELECT count(*) FROM _sqlx_migrations").await?, "2");
    Ok(())
}
