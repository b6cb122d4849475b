//! Ignores tests where the kernel refuses networks.

use peer::prelude::*;

#[remote]
async fn refusal() -> Option<String> {
    peer::Net::create()
        .await
        .err()
        .filter(peer::Error::is_not_available)
        .map(|error| error.to_string())
}

/// Skips the test or group if this machine has no networks.
pub async fn require() -> peer::Result {
    let probe = ct_peer!().await?;
    if let Some(why) = probe.call(refusal, ()).timeout(crate::DEADLINE).await? {
        crate::installed::skip_unavailable(why);
    }
    Ok(probe.stop().await?)
}
