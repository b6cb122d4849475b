//! Ignores tests where the kernel refuses networks.

use peer::prelude::*;

/// Tries to create a network, and returns the reason if this machine does not offer that.
#[remote]
async fn refusal() -> Option<String> {
    match peer::Net::create().await {
        Err(error) if error.is_not_available() => Some(error.to_string()),
        _ => None,
    }
}

/// Skips the test or group if this machine has no networks.
pub async fn require() -> peer::Result {
    let probe = ct_peer!().await?;
    if let Some(why) = probe.call(refusal, ()).timeout(crate::DEADLINE).await? {
        crate::installed::skip_unavailable(why);
    }
    Ok(probe.stop().await?)
}
