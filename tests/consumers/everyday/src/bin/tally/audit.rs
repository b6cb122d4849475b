//! The audit trail, which has one slow writer.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::sleep;
use tracing::info;

use crate::config::bug;

const WRITE_TIME: Duration = Duration::from_millis(300);
const BACKLOG_AFTER: Duration = Duration::from_millis(50);

pub struct Audit(mpsc::Sender<String>);

impl Audit {
    pub fn start() -> Self {
        let (sender, mut events) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(event) = events.recv().await {
                sleep(WRITE_TIME).await;
                info!(event, "audited");
            }
        });
        Self(sender)
    }

    /// Queues an event. If that takes long, the trail also gets a note about the backlog.
    pub async fn record(&self, event: String) -> anyhow::Result<()> {
        let mut queued = pin!(self.0.send(event));
        loop {
            tokio::select! {
                result = &mut queued => return Ok(result?),
                () = sleep(BACKLOG_AFTER) => {}
            }
            if bug("select") {
                self.0.send("backlog".to_owned()).await?; // planted: select
            } else {
                drop(self.0.try_send("backlog".to_owned()));
            }
        }
    }
}
