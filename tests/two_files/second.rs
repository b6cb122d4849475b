//! One of two test files that call `migrate_with`.

mod common;
mod dependent;

mod db {
    pub(crate) async fn migrate(url: &str) -> peer::Result {
        crate::common::sql(url, "CREATE TABLE origin AS SELECT 'second_file'").await
    }
}
