//! One of two test files that call `migrate_with`.

mod common;
mod dependent;
mod plain_tests;

mod db {
    pub(crate) async fn migrate(url: &str) -> peer::Result {
        crate::common::sql(url, "CREATE TABLE origin AS SELECT 'first_file'").await
    }
}

#[tokio::test]
#[ignore = "run by another test"]
async fn returns_its_own_error() -> Result<(), Box<dyn std::error::Error>> {
    let db = peer::servers::postgres().database().await?;
    db.sql("CREATE TABLE orders AS SELECT 'green tea'").await?;
    Err("a wrong order".into())
}

#[test]
fn a_plain_test_that_runs_alone_gets_a_dump() {
    use support::{Folder, driven, dumps, run, says};

    let folder = Folder::new();
    let test = driven!("returns_its_own_error", unhurried);
    run(&mut dumps::dumping(test, &folder)).failed();
    let [(bundle, summary)] = dumps::bundles(&folder);
    let dump = bundle.join(summary["attachments"][0].as_str().unwrap());
    says(dumps::text(dump), &["green tea"]);
}
