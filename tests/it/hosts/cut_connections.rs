//! A network that fails without a word: no end of the connection, no error.

use std::time::Instant;

use peer::prelude::*;
use support::sshd::Sshd;
use support::*;

use crate::checks;

/// How long either side may take to notice.
const LIMIT: Duration = Duration::from_secs(20);

#[peer_test]
async fn both_sides_notice_a_cut() -> peer::Result {
    let sshd = Sshd::start_behind_a_cable()?;
    let peer = ct_peer!({ on: sshd.host("hu"), peer_down: PeerDown::Continue }).await?;
    let there = peer.call(checks::pid, ()).await?;
    sshd.cut();
    let at = Instant::now();
    let reason = peer.gone().await;
    assert!(matches!(reason, Reason::HostLost(_)), "{reason}");
    says(
        &reason,
        &["lost the connection to host ssh:hu@sshd: no heartbeat for 15s"],
    );
    assert!(at.elapsed() < LIMIT, "{:?}", at.elapsed());
    peer::eventually(LIMIT.saturating_sub(at.elapsed()), async || {
        parent(there).is_none()
    })
    .await?;
    Ok(())
}

#[peer_test]
async fn a_stop_does_not_succeed_over_a_cut() -> peer::Result {
    let sshd = Sshd::start_behind_a_cable()?;
    let peer = ct_peer!({ on: sshd.host("hu") }).await?;
    sshd.cut();
    let error = peer.stop().await.unwrap_err();
    let reason = peer.gone().await;
    assert!(matches!(reason, Reason::HostLost(_)), "{reason}");
    says(
        error,
        &[&Reason::HostLost("ssh:hu@sshd".to_owned()).to_string()],
    );
    Ok(())
}
