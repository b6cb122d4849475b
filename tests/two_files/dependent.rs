//! A module of both test files that means something else in each.

use crate::common::origin;

async fn migrate(url: &str) -> peer::Result {
    crate::db::migrate(url).await
}

#[tokio::test]
async fn functions_with_equal_names_stay_apart() -> peer::Result {
    assert_eq!(origin(crate::db::migrate).await?, env!("CARGO_CRATE_NAME"));
    assert_eq!(origin(migrate).await?, env!("CARGO_CRATE_NAME"));
    Ok(())
}
