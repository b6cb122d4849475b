//! Checks that a process keeps its clock when it executes another program.

use std::time::SystemTime;

use peer::prelude::*;

use crate::clocks::programs::{read_answer, start_shell};
use crate::clocks::{HOUR, millis};

pub const DATE: &str = "date '+= %s'";

pub async fn assert_ahead(peer: &Peer) {
    assert!(read_answer(peer).await[0] > millis(SystemTime::now() + HOUR / 2) / 1000);
}

/// Pauses the peer again and again, and finally kills it, while it executes programs.
pub async fn disturb_execs(rounds: usize) -> peer::Result {
    let peer = start_shell(&format!(
        "read _; for _ in 1 2 3 4; do (while env -i {DATE}; do :; done; echo = 0) & done; wait"
    ))
    .await;
    peer.clock().advance(HOUR).await?;
    for _ in 0..rounds {
        peer.input("\n")?;
        for _ in 0..10 {
            assert_ahead(&peer).await;
            peer.pause().await?;
            peer.resume().await?;
        }
        peer.kill().await?;
        peer.restart().await?;
    }
    Ok(peer.clock().heal().await?)
}
