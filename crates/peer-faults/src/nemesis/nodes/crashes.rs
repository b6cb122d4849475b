//! Watches the nodes of a nemesis, across their restarts, for an incident that fails the test.

use std::time::Instant;

use peer_base::util::io_thread::{self, PendingFutures};
use peer_runtime::control::peer::Peer;
use peer_runtime::output::crashes::PrintedCrashKind;
use peer_runtime::scope::Scope;
use peer_runtime::verdicts::incident::{Incident, JudgedIncident};
use peer_runtime::verdicts::verdict::VerdictContext;

/// Returns the first failure of any of the `nodes`. Returns `None` if none has begun by the time
/// the future from `is_over` completes.
pub(crate) fn first_failure<F: Future<Output = ()> + Send + 'static, O: Fn() -> F>(
    nodes: &[Peer],
    scope: &Scope,
    is_over: O,
) -> impl Future<Output = Option<JudgedIncident>> + use<F, O> {
    let watch = |node: &Peer| {
        Box::pin(failure_of(
            node.clone(),
            beginning(node, scope),
            scope.clone(),
            is_over(),
        )) as _
    };
    let mut watches: PendingFutures<Option<JudgedIncident>> = nodes.iter().map(watch).collect();
    async move {
        while let Some(failure) = io_thread::next_completed(&mut watches).await {
            if failure.is_some() {
                return failure;
            }
        }
        None
    }
}

/// The time from which the incidents of `node` count: the start of its current process, or of the
/// test if that is later. A crash from which the node is still down counts in any case.
fn beginning(node: &Peer, test: &Scope) -> Instant {
    let process = node.handle.current();
    let since = process.identity.spawned_at.max(test.started_at());
    process
        .lifecycle
        .unexpected_exit()
        .map_or(since, |exit| exit.at.min(since))
}

async fn failure_of(
    node: Peer,
    since: Instant,
    test: Scope,
    is_over: impl Future<Output = ()>,
) -> Option<JudgedIncident> {
    // The node may belong to a group, or to another test.
    let (process, mut is_over) = (node.handle.current(), std::pin::pin!(is_over));
    let (name, incidents) = (&*process.identity.name, process.incidents());
    let first = || {
        let failures = incidents
            .judge_since(since, VerdictContext::Nemesis, test.incidents().policy())
            .into_iter();
        let own = failures.filter(|it| {
            it.fails() && it.incident.node() == Some(name) && !is_unfinished(&it.incident)
        });
        own.min_by_key(|it| it.warning_kind().is_some())
    };
    // A report may be the beginning of a crash, and the workload may be about to read an exit or to
    // receive a panic.
    let settled = async || {
        node.handle.current().lifecycle.wait_gone_if_exiting().await;
        io_thread::run(io_thread::read_pending_input()).await;
        first()
    };
    let mut changes = incidents.subscribe();
    loop {
        if first().is_some()
            && let Some(failure) = settled().await
        {
            return Some(failure);
        }
        tokio::select! {
            _ = changes.changed() => {}
            () = &mut is_over => return settled().await,
        }
    }
}

/// Whether this is a traceback without its last line, which may show that it is only a
/// `KeyboardInterrupt`.
fn is_unfinished(incident: &Incident) -> bool {
    let Incident::Printed(printed) = incident else {
        return false;
    };
    printed.report().is_none_or(|report| {
        report.kind == PrintedCrashKind::Exception && report.message.is_empty()
    })
}
