//! What both test files do. Only a run of both shows which templates they share.

use peer::servers::{MigrationTool, postgres};

/// A role belongs to the whole server, so a second call fails.
async fn migrate_once(url: &str) -> peer::Result {
    sql(
        url,
        "CREATE ROLE once; CREATE TABLE origin AS SELECT 'common'",
    )
    .await
}

pub(crate) async fn sql(url: &str, text: &str) -> peer::Result {
    let psql = support::installed::installed("psql", "postgresql");
    peer::run(std::process::Command::new(psql).args(["-Xc", text, url])).await?;
    Ok(())
}

pub(crate) async fn origin<Form>(tool: impl MigrationTool<Form>) -> peer::Result<String> {
    let db = postgres().migrate_with(tool).database().await?;
    Ok(db.sql("TABLE origin").await?)
}

#[tokio::test]
async fn a_function_of_the_common_module_runs_once() -> peer::Result {
    assert_eq!(origin(migrate_once).await?, "common");
    Ok(())
}
