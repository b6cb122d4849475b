//! Replaces the process of a peer with a new one.

use std::future::Future;
use std::sync::Arc;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_node::diag::error::{DetailedKind, Error};

use super::peer::Peer;
use super::task::{StartKind, io_thread_ended_error};
use super::{resolve, spawn};
use crate::calls::drop_queue::PendingDrops;
use crate::options::StartOptions;
use crate::state::handle::{LaunchSpec, RestartGuard, RestartedBy};
use crate::state::machine::LifecycleRequest;
use crate::verdicts::observation::Observation;

const RESTART: &str = "restart";

impl Peer {
    /// Restarts the peer with the same name, options and directory. If the peer is still running,
    /// it is first stopped as specified by its option `shutdown`. Then a new process starts, and
    /// every clone of this handle refers to the new process. OTP has no such function.
    ///
    /// `wait_boot` applies again, so a [`WaitBoot::Notify`](crate::WaitBoot::Notify) also reports
    /// this boot. Calls in flight and waits for [`gone`](Self::gone) finish when the old process
    /// exits, and the old process's mailbox addresses become invalid. Messages that address a
    /// mailbox by name reach the new process. If the future is dropped, the restart continues. The
    /// function `each` of `#[peer_test]` runs again, too. The node's [objects](crate::Remote) end.
    ///
    /// # Errors
    /// The same errors as [`start`](crate::start), after which the peer is down and can be
    /// restarted again. In addition: `ErrorKind::NoProc` if another restart of the peer is in
    /// progress; `ErrorKind::NoScope` if the peer was linked to a scope that has ended, in which
    /// case the peer is left unchanged; `is_returned` if the test's `each` function failed.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn pid() -> u32 {
    ///     std::process::id()
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// let (node, before) = (peer.node(), peer.call(pid, ()).await?);
    /// peer.kill().await?;
    /// peer.restart().await?;
    /// assert_ne!(peer.call(pid, ()).await?, before);
    /// assert_eq!(peer.node(), node);
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn restart(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        restart(self.clone(), None)
    }

    /// Like [`restart`](Self::restart), but with different options: for example another program for
    /// a rolling upgrade, or different arguments, environment variables or `ready`. OTP has no such
    /// function.
    ///
    /// `options` replace the old options, both for later restarts, also those of a nemesis, and in
    /// [`options`](Self::options). To change only some options, pass a modified clone of the old
    /// ones; [`edit_args`](StartOptions::edit_args) can remove an argument. The old process is
    /// stopped according to the old `shutdown` option.
    ///
    /// The peer keeps its name, address, ports, directories, user, disk and clock. The following
    /// options therefore keep their values if omitted, and cannot be changed: `name`, `host`,
    /// `longnames`, `on`, `network`, `current_dir`, `own_dir`, `own_tmp`, `user`, `clock`,
    /// `clock_at`, `disk`, `fillable`, `incremental_syncs`, the variable `PEER_IP`, and the host
    /// that a wrapper command such as `ssh` connects to. `ports` can add new port names, but cannot
    /// change a number. `ready`, `keep_children` and the executable (`exec`, `program` or `erlang`,
    /// with its `release`) also keep their values if omitted, but they can be changed. Any other
    /// option that is omitted has its default.
    ///
    /// [`files`](StartOptions::files) only adds new files. It does not overwrite existing files,
    /// and does not restore files that the peer has deleted.
    ///
    /// # Errors
    /// `ErrorKind::BadOption` if an option is invalid or cannot be changed; the peer then keeps
    /// running with its old options. Other errors are the same as for `restart`.
    ///
    /// If the new process fails to start, the peer is down and has the new options; pass the old
    /// ones to go back. One such failure is also reported as `ErrorKind::BadOption`: another server
    /// already satisfies the `ready` condition, which is tried after the old process has stopped.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn arguments() -> Vec<std::ffi::OsString> {
    ///     peer::node::args()
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!({ own_dir: true, args: ["--bootstrap", "--verbose"] }).await?;
    /// let options = peer
    ///     .options()
    ///     .clone()
    ///     .edit_args(|args| args.retain(|arg| arg != "--bootstrap"));
    /// peer.restart_with(options).await?;
    /// assert_eq!(peer.call(arguments, ()).await?, ["--verbose"]);
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn restart_with<O: Into<StartOptions>>(
        &self,
        options: O,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<O> {
        restart(self.clone(), Some(Box::new(options.into())))
    }
}

async fn restart(peer: Peer, options: Option<Box<StartOptions>>) -> Result<(), Error> {
    restart_process(peer.clone(), options, RestartedBy::Test).await?;
    run_after_restart(&peer).await
}

/// The first half of a restart, which ends when the new process has booted. Fails at once if
/// another restart of the peer is in progress.
pub async fn restart_process(
    peer: Peer,
    options: Option<Box<StartOptions>>,
    by: RestartedBy,
) -> Result<(), Error> {
    let Some(restart_guard) = RestartGuard::try_acquire(&peer.handle) else {
        let message = "another restart of the node is in progress";
        return Err(peer
            .current()
            .error(DetailedKind::NoProcess(None), RESTART, message)
            .hint("wait for it to finish"));
    };
    let handle = Arc::clone(&peer.handle);
    let old = peer.current();
    old.record_end_attempt(RESTART);
    let drops = PendingDrops::before_stop(&*old.owner);

    let new_spec = match options {
        // This must not run on the I/O thread, because `post_process_args` is user code.
        Some(options) => {
            let new_spec = Box::pin(resolve::for_restart(*options, handle.launch_spec())).await;
            Some(new_spec.map_err(|error| error.on(peer.node()))?)
        }
        None => None,
    };

    // Run on the I/O thread, so that the restart continues if this future is dropped.
    let task = io_thread::run(async move {
        drops.wait().await;
        let result = replace_process(&peer, new_spec, by).await;
        drop(restart_guard);
        result
    });
    let result = task.await.ok_or_else(|| io_thread_ended_error(RESTART))?;
    old.lifecycle.wait_for_forwarded_output().await;

    if result.is_err() {
        // Mark the failure as seen by the test, but only if a new process exists. The error says
        // nothing about the old process, so a crash of the old process must still be reported.
        let current = handle.current();
        if !Arc::ptr_eq(&current, &old) {
            current.observe(Observation::Error);
        }
    }
    result
}

/// The second half of a restart, which runs the test's `each` function.
pub async fn run_after_restart(peer: &Peer) -> Result<(), Error> {
    let handle = &peer.handle;
    let Some(callback) = handle.after_restart.get() else {
        return Ok(());
    };

    // Do not run the callback on the I/O thread, because the callback may need the test's runtime.
    let result = handle.run_each_function(callback()).await;
    result.map_err(|problem| {
        let message = format!("the node started, but its `each` function failed: {problem}");
        handle
            .current()
            .error(DetailedKind::Returned, RESTART, message)
    })
}

/// Stops the current process, spawns the next one, and waits for its boot. `new_spec` is `None` if
/// the options stay the same.
async fn replace_process(
    peer: &Peer,
    new_spec: Option<LaunchSpec>,
    by: RestartedBy,
) -> Result<(), Error> {
    let handle = &peer.handle;
    // Register this restart with the scope. If the scope ends meanwhile, it waits for the restart
    // and then stops the new process.
    let start_guard = handle.launch_spec().owner.track_start();
    // Check that the scope is still alive before stopping anything. The check is repeated after
    // each wait, because the scope may end at any time.
    handle.register_with_owner()?;

    stop_current_process(peer).await;
    handle.register_with_owner()?;

    let operation = if new_spec.is_some() {
        "restart_with"
    } else {
        RESTART
    };
    if let Some(new_spec) = new_spec {
        handle.set_launch_spec(new_spec);
    }

    let launch_spec = handle.launch_spec();
    let spawned = match spawn::spawn_incarnation(launch_spec, StartKind::Restart).await {
        Ok(spawned) => spawned,
        Err(error) => {
            launch_spec.owner.incidents().record_failed_start(&error);
            return Err(error);
        }
    };
    spawned
        .incarnation
        .console
        .note_fault(&format!("restarted by `{operation}`"));
    handle.replace_incarnation(spawned.incarnation, by);

    if let Err(error) = handle.register_with_owner() {
        abandon_current_process(peer).await;
        return Err(error);
    }
    // The scope can stop the new process from here on, so it need not wait for the boot.
    drop(start_guard);

    match spawned.boot_result {
        Some(result) => result.await.map_err(|_| io_thread_ended_error(RESTART))?,
        None => Ok(()),
    }
}

async fn stop_current_process(peer: &Peer) {
    let current = peer.current();
    current.observe(Observation::EndAttempt);
    // The request fails if the peer is already stopping or down.
    let _ = current
        .lifecycle
        .request_stop(LifecycleRequest::Stop(Reason::Stopped));
    current.lifecycle.wait_gone().await;
}

/// Kills the new process of a peer whose scope has ended during the restart.
async fn abandon_current_process(peer: &Peer) {
    let current = peer.current();
    // The request fails if the ending scope has already stopped the new process.
    let _ = current
        .lifecycle
        .request_stop(LifecycleRequest::Abandon(Reason::ScopeEnded));
    current.lifecycle.wait_gone().await;
}
