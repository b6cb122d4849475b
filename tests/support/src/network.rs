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

/// Skips the test or group if this machine has no networks; with `CI`, fails it.
pub async fn require() -> peer::Result {
    let probe = ct_peer!().await?;
    if let Some(why) = probe.call(refusal, ()).timeout(crate::DEADLINE).await? {
        assert!(std::env::var_os("CI").is_none(), "{why}");
        skip(why);
    }
    Ok(probe.stop().await?)
}
