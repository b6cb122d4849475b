//! Lets a test time out as soon as its node is in the state that the report must find.

use std::collections::BTreeMap;

use peer::prelude::*;
use peer_base::os::procfs::ProcDir;
use support::DEADLINE;

/// The limit of a wait that can only time out.
pub(crate) const HOPELESS: Duration = Duration::from_millis(10);

/// Fails as a test does that polls in vain.
pub(crate) async fn time_out() -> peer::Result {
    Ok(eventually(HOPELESS, async || Err::<(), _>("a row is missing")).await?)
}

/// Times out after the end of a process. The test does not learn of that end through `peer`.
pub(crate) async fn time_out_after_end(pid: u32) -> peer::Result {
    eventually(DEADLINE, async || support::is_gone(pid)).await?;
    time_out().await
}

/// Waits until the node has done all that it can: all of its threads sleep, and none has run
/// between two looks.
pub(crate) async fn at_rest(node: &Peer) -> peer::Result {
    let pid = node.os_pid().unwrap();
    let status = |tid| {
        let status = ProcDir::for_pid(tid)
            .read_text("status")
            .unwrap_or_default();
        (
            tid,
            status
                .lines()
                .filter(|line| line.starts_with("State:") || line.contains("ctxt_switches"))
                .collect::<String>(),
        )
    };
    let look = || {
        ProcDir::for_pid(pid)
            .threads()
            .map(status)
            .collect::<BTreeMap<_, _>>()
    };
    let is_at_rest = async || {
        let first = look();
        first.values().all(|status| status.contains("State:\tS")) && first == look()
    };
    Ok(eventually(DEADLINE, is_at_rest).await?)
}

/// Fails with the time-out of a call, once its function hangs.
pub(crate) async fn hangs<T>(
    node: &Peer,
    call: impl IntoFuture<Output = Result<T, peer::Error>>,
) -> peer::Result {
    let result = call.await;
    at_rest(node).await?;
    Ok(result.map(drop)?)
}
