//! The first start of a peer: resolves its options, spawns it, registers it with its scope, and
//! waits for its boot.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_node::diag::error::{Error, FailedOperation};
use tokio::sync::oneshot;

use super::peer::Peer;
use super::resolve;
use super::spawn::{self, BootResultReceiver, SpawnedIncarnation};
use super::task::{StartKind, io_thread_ended_error};
use crate::hosts::HostLease;
use crate::options::StartOptions;
use crate::state::handle::{LaunchSpec, OwningScope, PeerHandle, ScopeMembership};
use crate::state::machine::LifecycleRequest;

/// A `'static` future that starts a peer when it is first polled. If the future is dropped before
/// it completes, the peer is killed.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let start: peer::Start = peer::ct_peer!();
/// let peer = start.await?;
/// # peer.stop().await?; Ok(()) }
/// ```
#[must_use = "a peer does not start until this is awaited"]
pub struct Start(Pin<Box<dyn Future<Output = Result<Peer, Error>> + Send>>);

impl Start {
    #[doc(hidden)]
    pub fn new(start: impl Future<Output = Result<Peer, Error>> + Send + 'static) -> Self {
        Self(Box::pin(start))
    }

    #[doc(hidden)]
    pub fn failed(error: Error) -> Self {
        Self::new(std::future::ready(Err(error)))
    }
}

impl Future for Start {
    type Output = Result<Peer, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.as_mut().poll(cx)
    }
}

impl fmt::Debug for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start").finish_non_exhaustive()
    }
}

/// A guard that kills the peer if the future that holds it is dropped before it completes.
pub(crate) struct AbandonOnDrop(Option<Peer>);

impl AbandonOnDrop {
    pub(crate) fn new(peer: Peer) -> Self {
        Self(Some(peer))
    }

    /// Takes the peer out of the guard, which then does not kill it.
    pub(crate) fn disarm(&mut self) -> Option<Peer> {
        self.0.take()
    }
}

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        let Some(peer) = &self.0 else {
            return;
        };

        let current = peer.current();
        // The request fails if the peer has already exited.
        let _ = current
            .lifecycle
            .request_stop(LifecycleRequest::Abandon(Reason::Stopped));

        // Once the process is gone, remove the container, pod or job that was created for it.
        if let Some(lease) = current.identity.host_lease() {
            io_thread::spawn(async move {
                current.lifecycle.wait_gone().await;
                lease.release().await;
            });
        }
    }
}

/// Returns the future that starts a peer in the scope `owner`. `given` holds the options as the
/// user wrote them.
pub(crate) fn start(
    given: StartOptions,
    owner: Arc<dyn OwningScope>,
    membership: ScopeMembership,
) -> Start {
    let mut options = given.clone();
    // Assign the endpoint before the future is polled, so that peers get their endpoints in the
    // order of the `start` calls.
    if let Err(error) = owner.assign_endpoint(&mut options, membership.label.as_ref()) {
        return Start::failed(error);
    }

    Start::new(async move {
        // This must not run on the I/O thread, because `post_process_args` is user code.
        let launch_spec = resolve::for_first_start(given, options, owner, membership).await?;
        spawn_and_wait_for_boot(launch_spec).await
    })
}

async fn spawn_and_wait_for_boot(launch_spec: LaunchSpec) -> Result<Peer, Error> {
    let (spawned_tx, spawned_rx) = oneshot::channel();
    // A scope that ends meanwhile waits until this is dropped, so it cannot miss the new peer.
    let start_in_progress = launch_spec.owner.track_start();
    io_thread::spawn(async move {
        let result = match spawn::spawn_incarnation(&launch_spec, StartKind::First).await {
            Ok(spawned) => register(launch_spec, spawned).await,
            Err(error) => {
                launch_spec.owner.incidents().record_failed_start(&error);
                release_host(&launch_spec).await;
                Err(error)
            }
        };
        // The send fails if the `Start` future was dropped. `result` is then dropped too, which
        // kills the peer.
        let _ = spawned_tx.send(result);
        drop(start_in_progress);
    });

    let thread_ended = || io_thread_ended_error(FailedOperation::Start);
    let BootingPeer {
        mut abandon_guard,
        boot_result,
    } = spawned_rx.await.map_err(|_| thread_ended())??;
    if let Some(boot_result) = boot_result {
        boot_result.await.map_err(|_| thread_ended())??;
    }

    // The guard still holds the peer, because nothing else disarms it.
    abandon_guard.disarm().ok_or_else(thread_ended)
}

/// A peer that belongs to its scope, but that the caller of `start` has not received yet.
struct BootingPeer {
    abandon_guard: AbandonOnDrop,
    /// `None` if the start does not wait for the boot.
    boot_result: Option<BootResultReceiver>,
}

/// Registers the peer with its scope. If that scope has ended during the spawn, kills the peer and
/// fails. Runs on the I/O thread.
async fn register(
    launch_spec: LaunchSpec,
    spawned: SpawnedIncarnation,
) -> Result<BootingPeer, Error> {
    let handle = PeerHandle::new(launch_spec, spawned.incarnation);
    let abandon_guard = AbandonOnDrop::new(Peer::from_handle(Arc::clone(&handle)));
    if let Err(error) = handle.register_with_owner() {
        // Dropping the guard kills the peer.
        drop(abandon_guard);
        handle.current().lifecycle.wait_gone().await;
        release_host(handle.launch_spec()).await;
        return Err(error);
    }

    Ok(BootingPeer {
        abandon_guard,
        boot_result: spawned.boot_result,
    })
}

/// Releases the host that was created for a peer that failed to start.
async fn release_host(launch_spec: &LaunchSpec) {
    if let Some(lease) = HostLease::from_options(&launch_spec.options) {
        lease.release().await;
    }
}
