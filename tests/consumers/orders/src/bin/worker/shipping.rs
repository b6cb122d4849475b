//! Books a parcel.

use orders::config::{bug, external_call};

use crate::log::log;

const LABEL_WIDTH: usize = 20;

pub async fn ship(db: &mut tokio_postgres::Client, id: i32, note: &str) -> anyhow::Result<()> {
    let label: String = if bug(12) {
        note[..note.len().min(LABEL_WIDTH)].into()
    } else {
        note.chars().take(LABEL_WIDTH).collect()
    };
    let transaction = db.transaction().await?;
    transaction
        .execute("UPDATE orders SET status = 'shipped' WHERE id = $1", &[&id])
        .await?;
    external_call("CARRIER_MS").await;
    log!("info", "parcel booked", order = id, label = label);
    Ok(transaction.commit().await?)
}
