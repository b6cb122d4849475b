//! A network that fails silently: the connection to the host neither ends nor reports an error.

use std::time::Instant;

use peer::prelude::*;
use support::sshd::Sshd;
use support::{parent, says};

/// How long either side may take to notice.
const LIMIT: Duration = Duration::from_secs(20);

#[remote]
fn pid() -> u32 {
    std::process::id()
}

#[peer_test]
async fn both_sides_notice_a_cut() -> peer::Result {
    let sshd = Sshd::start_behind_a_cable()?;
    let peer = ct_peer!({ on: sshd.host("hu"), peer_down: PeerDown::Continue }).await?;
    let node_pid = peer.call(pid, ()).await?;

    sshd.cut();
    let cut_at = Instant::now();

    let reason = peer.gone().await;
    assert!(matches!(reason, Reason::HostLost(_)), "{reason}");
    says(
        &reason,
        &["lost the connection to host ssh:hu@sshd: no heartbeat for 15s"],
    );
    assert!(cut_at.elapsed() < LIMIT, "{:?}", cut_at.elapsed());

    let node_has_ended = async || parent(node_pid).is_none();
    peer::eventually(LIMIT.saturating_sub(cut_at.elapsed()), node_has_ended).await?;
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
    let host_lost = Reason::HostLost("ssh:hu@sshd".to_owned());
    says(error, &[&host_lost.to_string()]);
    Ok(())
}
