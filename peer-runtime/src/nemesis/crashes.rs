//! Watches the nodes of a nemesis for crashes, across their restarts.

use std::sync::Arc;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread::{self, Pending};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};

use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::verdict::Cause;
use crate::diag::caveat::Doubt;
use crate::origin::Peer;
use crate::scope::Scope;

/// The name of a node, and how it crashed.
pub(super) type Crash = (String, Reason);

/// Returns the first crash of any of the `nodes`. Returns `None` if no node has begun to crash by the time the future
/// from `is_over` completes.
pub(super) fn first_crash<F: Future<Output = ()> + Send + 'static, O: Fn() -> F>(
    nodes: &[Peer],
    scope: &Scope,
    is_over: O,
) -> impl Future<Output = Option<Crash>> + use<F, O> {
    let watch = |node: &Peer| Box::pin(crash_of(node.clone(), node.exits(), scope.clone(), is_over())) as _;
    let mut watches: Pending<Option<Crash>> = nodes.iter().map(watch).collect();
    async move {
        while let Some(crash) = io_thread::next(&mut watches).await {
            if crash.is_some() {
                return crash;
            }
        }
        None
    }
}

async fn crash_of(
    node: Peer,
    mut exits: Receiver<Arc<UnexpectedExit>>,
    scope: Scope,
    is_over: impl Future<Output = ()>,
) -> Option<Crash> {
    let crash = |exit: &UnexpectedExit| {
        if exit.ending.cause() == Cause::Finished {
            scope.caveats().raise(Doubt::NodeLeft(exit.node.clone()));
        }
        (exit.ending.cause() == Cause::Crash).then(|| (exit.node.clone(), exit.ending.exit.clone()))
    };
    if let Some(earlier) = node.current().life.unexpected_exit().and_then(|exit| crash(&exit)) {
        return Some(earlier);
    }
    let mut over = std::pin::pin!(async {
        is_over.await;
        node.current().life.finish_crash().await;
    });
    loop {
        // Ignore `Lagged`. The broadcast channel drops exits only if the node restarts many times between two polls.
        let exit = tokio::select! {
            exit = exits.recv() => match exit {
                Err(RecvError::Lagged(_)) => continue,
                exit => exit.ok()?,
            },
            () = &mut over => break,
        };
        if let Some(crash) = crash(&exit) {
            return Some(crash);
        }
    }
    let rest = std::iter::repeat_with(|| exits.try_recv());
    rest.take_while(|exit| !matches!(exit, Err(TryRecvError::Empty | TryRecvError::Closed)))
        .find_map(|exit| crash(&*exit.ok()?))
}
