//! The migration tool of the shop. A service with sqlx or diesel calls that library here.

use std::process::Command;

const SCHEMA: &str = include_str!("../../migrations/1_orders.sql");

pub async fn migrate(url: &str) -> peer::Result {
    let mut psql = Command::new("psql");
    psql.args(["--no-psqlrc", "--command", SCHEMA, url]);
    peer::run(psql).await?;
    Ok(())
}
