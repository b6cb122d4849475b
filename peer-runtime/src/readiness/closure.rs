//! Calls the `Ready::Check` closure, which reports whether a program is ready.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use peer_base::text::truncate;
use peer_base::util::threads;
use peer_node::diag::panic;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use super::status::{PermanentFailure, ReadyStatus};
use crate::options::ReadyCheck;
use crate::verdicts::pending_warning::WarningMessage;

const THREAD_NAME: &str = "peer-ready";

/// Number of worker threads that run the I/O, timers and spawned tasks of all `Ready::Check`
/// closures.
const WORKER_THREADS: usize = 2;

/// How many bytes of the closure's error a report shows.
const MAX_QUOTED_BYTES: usize = 2000;

/// Returns the runtime on which the closures run. The runtime outlives each call, because a closure
/// may leave connections in a pool that the test uses later.
fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        let built = Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .thread_name(THREAD_NAME)
            .enable_all()
            .build();
        built.unwrap_or_else(|error| {
            panic!("peer: the runtime of `Ready::Check` cannot start: {error}")
        })
    })
}

/// Calls the closure on a dedicated thread, which the closure may block. If this future is dropped,
/// the call is cancelled at its next `await`.
pub(super) async fn call(check: &ReadyCheck) -> ReadyStatus {
    let (status_tx, status_rx) = oneshot::channel();
    let check = check.clone();
    let spawned = threads::spawn_for_calls(THREAD_NAME, move || call_blocking(&check, status_tx));
    if let Err(error) = spawned {
        return ReadyStatus::not_yet(format!("cannot start a thread for the closure: {error}"));
    }

    status_rx.await.unwrap_or(ReadyStatus::Interrupted)
}

/// Calls the closure on this thread, and sends the result. Stops if the receiver is dropped.
fn call_blocking(check: &ReadyCheck, mut status_tx: oneshot::Sender<ReadyStatus>) {
    let call = async {
        let result = tokio::select! {
            biased;
            () = status_tx.closed() => return ReadyStatus::Interrupted,
            result = check.call() => result,
        };
        match result {
            Ok(None) => ReadyStatus::Ready,
            Ok(Some(answer)) => ReadyStatus::Unclear(WarningMessage::UnclearAnswer {
                wait: format!("`Ready::Check`, {check},"),
                answer,
            }),
            Err(failure) => {
                let quoted = truncate::prefix(&failure, MAX_QUOTED_BYTES);
                ReadyStatus::not_yet(format!("its last result: {quoted}"))
            }
        }
    };

    let status = match catch_unwind(AssertUnwindSafe(|| runtime().block_on(call))) {
        Ok(status) => status,
        Err(payload) => ReadyStatus::Never(PermanentFailure {
            problem: format!(
                "{check} panicked: {}",
                panic::from_payload(payload).message()
            ),
            hint: "the check must not panic: return `false`, `None` or an `Err` while the program \
                   is not ready. If the check uses a client that has its own runtime, call that \
                   client inside `tokio::task::spawn_blocking`",
        }),
    };

    // The send fails if the call was cancelled.
    let _ = status_tx.send(status);
}
