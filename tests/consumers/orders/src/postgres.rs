//! Connections to PostgreSQL.

use anyhow::Result;
use tokio_postgres::{Client, NoTls};

pub async fn connect() -> Result<Client> {
    let (client, connection) =
        tokio_postgres::connect(&crate::config::required("DATABASE_URL")?, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}
