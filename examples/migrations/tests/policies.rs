use peer::servers::postgres;

async fn migrate(url: &str) -> peer::Result {
    let pool = sqlx::PgPool::connect(url).await?;
    Ok(sqlx::migrate!("./tenants").run(&pool).await?)
}

#[tokio::test]
async fn a_tenant_writes_only_its_own_notes() -> peer::Result {
    let postgres = postgres().owner("app").migrate_with(migrate);
    let db = postgres.database().await?; // `db.url()` logs in as `app`

    db.sql("SET app.tenant = 'ada'; INSERT INTO notes VALUES ('ada')")
        .await?;
    let forged = db.sql("SET app.tenant = 'ada'; INSERT INTO notes VALUES ('bob')");
    let error = forged.await.unwrap_err().to_string();
    assert!(error.contains("violates row-level security"), "{error}");

    // The policy would hide the row of another tenant from `app`.
    assert_eq!(db.as_superuser().sql("TABLE notes").await?, "ada");
    Ok(())
}

#[tokio::test]
async fn only_the_extension_needs_a_superuser() -> peer::Result {
    let db = postgres()
        .owner("app")
        .migrations("tests/extensions.sql")
        .as_superuser() // only the step above
        .migrate_with(migrate)
        .database()
        .await?;

    let query = "SELECT extowner::regrole FROM pg_extension WHERE extname = 'dblink';
                 SELECT tableowner FROM pg_tables WHERE tablename = 'notes'";
    assert_eq!(db.sql(query).await?, "postgres\napp");
    Ok(())
}
