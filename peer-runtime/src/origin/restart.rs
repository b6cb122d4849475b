//! Replaces the process of a peer with a new one.

use std::future::Future;
use std::sync::Arc;

use super::handle::{AfterRestart, LaunchSpec, Restarting};
use super::lifecycle::io_thread_ended;
use super::peer::Peer;
use super::state_machine::Request;
use super::{boot, resolve};
use crate::api::options::StartOptions;
use crate::api::verdict::Observation;
use crate::diag::error::{Error, ErrorKind};
use crate::diag::reason::Reason;
use crate::util::io_thread;

const RESTART: &str = "restart";

impl Peer {
    /// Restarts the peer with the same name, options and directory. If it still runs, it is stopped as its option
    /// `shutdown` says. Then another process starts, and every clone of this handle refers to that process. OTP has no
    /// such function.
    ///
    /// `wait_boot` applies again, and a [`WaitBoot::Notify`](crate::WaitBoot::Notify) notifies of this boot, too. Calls
    /// in flight and waits for [`gone`](Self::gone) end with the old process, and so do addresses of its mailboxes.
    /// Messages to mailboxes by name reach the new process. If the future is dropped, the restart continues.
    ///
    /// # Errors
    /// The same as [`start`](crate::start): the peer is then down, and can be restarted. `is_noproc` if another restart
    /// of it is in progress; `is_noscope` if it was linked to a scope that has ended, and then the peer does not change; `is_returned` if
    /// the `each` function of the test failed.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn pid() -> u32 { std::process::id() }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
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

    /// Restarts the peer as [`restart`](Self::restart) does, with other options: another program for a rolling upgrade,
    /// or other arguments, variables or `ready`. OTP has no such function.
    ///
    /// `options` replace the old ones, also for later restarts and in [`options`](Self::options). To change only some,
    /// pass a changed clone of those; [`edit_args`](StartOptions::edit_args) removes an argument. The old process stops
    /// as its own `shutdown` says.
    ///
    /// The peer keeps its name, address, ports, directory and disk. So these options stay if they are left out, and
    /// cannot be changed: `name`, `host`, `longnames`, `on`, `network`, `current_dir`, `own_dir`, `disk`, `fillable`,
    /// the variable `PEER_IP`, and the host behind a prefix such as `ssh`. `ports` can add names. The program and `ready`
    /// also stay if they are left out, but can be changed.
    ///
    /// [`files`](StartOptions::files) adds only new files. It overwrites none, and brings back none that the peer has
    /// deleted.
    ///
    /// # Errors
    /// `is_bad_option` for an option that is invalid or cannot be changed; the peer then runs on, with its old options.
    /// Otherwise the same as `restart`. If the new process does not start, the peer is down and has the new options. That
    /// includes the `is_bad_option` of a `ready` that another server satisfies.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn arguments() -> Vec<std::ffi::OsString> { peer::node::args() }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(StartOptions::new().own_dir(true).args(["--bootstrap", "--verbose"])).await?;
    /// let options = peer.options().clone().edit_args(|args| args.retain(|arg| arg != "--bootstrap"));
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

    /// Sets what runs after each restart. Only the first call has an effect.
    pub(crate) fn after_restart(&self, prepare: AfterRestart) {
        let _ = self.handle.after_restart.set(prepare);
    }
}

async fn restart(peer: Peer, options: Option<Box<StartOptions>>) -> Result<(), Error> {
    let Some(restarting) = Restarting::new(&peer.handle) else {
        let what = "another restart of the node is in progress";
        return Err(peer.current().error(ErrorKind::NoProcess(None), RESTART, what).hint("wait for it to finish"));
    };
    let (handle, old) = (Arc::clone(&peer.handle), peer.current());
    let changed = match options {
        // Not on the I/O thread, since `post_process_args` is code of the user.
        Some(options) => {
            let changed = Box::pin(resolve::changed(*options, handle.launch_spec())).await;
            Some(changed.map_err(|error| error.on(peer.node()))?)
        }
        None => None,
    };
    // On the I/O thread, so that the restart continues if this future is dropped.
    let restarted = io_thread::run(async move {
        let restarted = replace_process(&peer, changed).await;
        drop(restarting);
        restarted
    });
    restarted.await.ok_or_else(|| io_thread_ended(RESTART))?.inspect_err(|_| {
        // The error of a boot is about the new process. It says nothing about the end of the old one.
        let current = handle.current();
        if !Arc::ptr_eq(&current, &old) {
            current.observe(Observation::Error);
        }
    })?;
    let Some(prepare) = handle.after_restart.get() else { return Ok(()) };
    // Not on the I/O thread, since it may need the runtime of the test.
    prepare().await.map_err(|problem| {
        let what = format!("the node started, but its `each` function failed: {problem}");
        handle.current().error(ErrorKind::Returned, RESTART, what)
    })
}

async fn replace_process(peer: &Peer, changed: Option<LaunchSpec>) -> Result<(), Error> {
    let handle = &peer.handle;
    // The end of the scope waits for this as for a start, and then finds the new process.
    let starting = handle.launch_spec().owner.starting();
    // Before anything ends, and again after each wait, since the scope may have ended.
    handle.adopt()?;
    let old = peer.current();
    // Fails if it is stopping or down.
    let _ = old.life.request_stop(Request::Stop(Reason::Stopped));
    old.life.wait_gone().await;
    let before = old.identity.os_pid();
    drop(old);
    handle.adopt()?;
    let operation = if changed.is_some() { "restart_with" } else { RESTART };
    if let Some(changed) = changed {
        handle.revise(changed);
    }
    let (current, booted) = boot::begin(handle.launch_spec(), true).await?;
    current.console.fault(&format!("restarted by `{operation}`; the old os pid was {before}"));
    handle.replace(current);
    if let Err(error) = handle.adopt() {
        let current = peer.current();
        // Fails if the end of the scope has already ended it.
        let _ = current.life.request_stop(Request::Abandon(Reason::ScopeEnded));
        current.life.wait_gone().await;
        return Err(error);
    }
    drop(starting);
    match booted {
        Some(booted) => booted.await.map_err(|_| io_thread_ended(RESTART))?,
        None => Ok(()),
    }
}
