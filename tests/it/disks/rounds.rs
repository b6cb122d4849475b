//! What the tests share that cut the power in many rounds.

use std::ops::Range;

use peer::PowerLoss;
use peer::prelude::*;

/// One seed for each round.
pub(crate) fn seeds(default_rounds: u64) -> Range<u64> {
    let first = number_in_variable("DISK_SEED", 0);
    first..first + number_in_variable("DISK_ROUNDS", default_rounds)
}

/// Returns the number in an environment variable, or `default` if it is not set.
pub(crate) fn number_in_variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

/// Cuts the power of a busy server, and tears one of its next syncs.
pub(crate) async fn cut_during_a_sync(server: &Peer, seed: u64) -> peer::Result<PowerLoss> {
    let disk = server.disk();
    disk.tear(seed).await?;
    disk.hold_syncs().await?;
    for _ in 0..seed % 7 {
        disk.step().await?;
    }
    disk.held().await?;

    let loss = server.power_off().await?;
    disk.heal().await?;
    Ok(loss)
}
