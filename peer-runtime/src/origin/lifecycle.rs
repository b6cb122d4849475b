//! Stops, kills, signals, pauses and resumes the process of a peer.

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustix::io::Errno;

use super::address;
use super::incarnation::Incarnation;
use super::life::Status;
use super::peer::Peer;
use super::state_machine::Request;
use crate::api::options::Signal;
use crate::api::verdict::{Cause, Ending, Observation};
use crate::diag::error::{Error, ErrorKind};
use crate::diag::reason::Reason;
use crate::diag::state::PeerState;
use crate::util::io_thread;
use crate::util::timeouts::{self, PAUSED};

impl Peer {
    /// Stops the peer as its option `shutdown` says, and waits until it is gone: the process has ended, and its name
    /// and ports are free. Mirrors OTP's `stop/1`, which does not wait for that.
    ///
    /// With [`Shutdown::Close`](crate::Shutdown::Close) it returns at once. Use [`gone`](Self::gone) to wait.
    ///
    /// # Errors
    /// `is_noproc` if the peer has been stopped, is being stopped, or went down by itself. A crash still fails the test,
    /// even if it ignores this error.
    pub fn stop(&self) -> Stop {
        let current = self.current();
        Stop(Box::pin(async move {
            let done = current.life.request_stop(Request::Stop(Reason::Stopped));
            let done = done.map_err(|status| no_process(&current, "stop", status))?;
            if done.await.is_ok() {
                return Ok(());
            }
            // Another cause ended it first. On the I/O thread, as in `kill`.
            let error = io_thread::run(async move { went_down(&current, "stop").await });
            Err(error.await.unwrap_or_else(|| io_thread_ended("stop")))
        }))
    }

    /// Waits until the peer is gone, whatever ends it, and returns the reason. Then the process has ended, and its name
    /// and ports are free. It waits for the current process, which a [`restart`](Self::restart) ends.
    pub fn gone(&self) -> impl Future<Output = Reason> + Send + 'static {
        let current = self.current();
        async move {
            let reason = current.life.wait_gone().await;
            current.observe(Observation::Reason);
            reason
        }
    }

    /// Kills the node's process (SIGKILL), whatever it is doing, and waits until the peer is gone: the process has
    /// ended, and its name and ports are free. The state is then down for `Reason::Killed(9)`, and calls in flight fail
    /// with that reason. In OTP, `os:cmd("kill -9 ...")` does this.
    ///
    /// A kill does not count as a crash: it fails no test, even with [`PeerDown::Crash`](crate::PeerDown::Crash). With
    /// [`PeerDown::Continue`](crate::PeerDown::Continue), [`stop`](Self::stop) still succeeds afterwards. `kill` also
    /// ends a peer that is booting, paused or being stopped. A `stop` in progress then fails with the reason. Behind a
    /// prefix such as `ssh` it kills the prefix, and the node ends with its connection.
    ///
    /// A crash that has already begun stays a crash. `kill` then waits a few seconds for its exit status, and fails.
    ///
    /// # Errors
    /// `is_noproc` if the peer is already down, or if another cause ended it first.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// async fn serve() { std::future::pending().await }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
    /// let call = tokio::spawn(peer.call(serve, ()));
    /// # tokio::task::yield_now().await;
    /// peer.kill().await?;
    /// assert_eq!(peer.state(), PeerState::Down(Reason::Killed(9)));
    /// assert_eq!(call.await?.unwrap_err().down_reason(), Some(&Reason::Killed(9)));
    /// # Ok(()) }
    /// ```
    pub fn kill(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        let current = self.current();
        async move {
            check_alive(&current, "kill", true)?;
            // On the I/O thread: the caller may be the destructor of a thread-local, where tokio's waits panic.
            let killed = io_thread::run(async move {
                if current.kill("kill").await { Ok(()) } else { Err(went_down(&current, "kill").await) }
            });
            killed.await.ok_or_else(|| io_thread_ended("kill"))?
        }
    }

    /// Cuts the power: kills the node as [`kill`](Self::kill) does, and returns its directory to what it had synced,
    /// names included. [`restart`](Self::restart) starts it again. Needs the feature `faults`. OTP has no such function.
    ///
    /// It also works on a node that is down: an exit or a kill syncs nothing. If the future is dropped, the power loss
    /// continues.
    ///
    /// # Errors
    /// `is_bad_option` if the peer lacks the option [`disk`](crate::StartOptions::disk); `is_noproc` during a restart.
    /// If the disk could not follow the node's syncs, the error says why, and no file changes.
    ///
    /// ```no_run
    /// use peer::prelude::*;
    /// #[remote]
    /// fn save() { std::fs::write("vote", "3").unwrap() }
    /// #[peer_test(nodes = 1, disks)]
    /// async fn an_unsynced_vote_is_lost(nodes: Nodes) -> peer::Result {
    ///     nodes[0].call(save, ()).await?;
    ///     assert_eq!(nodes[0].power_off().await?.bytes(), 1);
    ///     Ok(())
    /// }
    /// # fn main() {}
    /// ```
    #[cfg(feature = "faults")]
    pub fn power_off(&self) -> impl Future<Output = Result<crate::disk::PowerLoss, Error>> + Send + use<> {
        self.disk().power_off()
    }

    /// Returns the disk of the peer, which can hold, delay or fail syncs. Needs the feature `faults`. OTP has no such
    /// function.
    ///
    /// See [`Disk`](crate::Disk) for an example.
    #[cfg(feature = "faults")]
    pub fn disk(&self) -> super::disk::Disk {
        super::disk::Disk(self.clone())
    }

    /// Sends `signal` to the node's process alone. It does not wait for the effect: use [`gone`](Self::gone) or
    /// [`wait_for_line`](Self::wait_for_line). Behind a prefix that keeps running, such as `strace`, the node gets the
    /// signal. A paused peer gets it after [`resume`](Self::resume). In OTP, `os:cmd("kill ...")` does this.
    ///
    /// An end by this signal does not count as a crash: it fails no test, even with
    /// [`PeerDown::Crash`](crate::PeerDown::Crash). The same holds for exit status 128 plus the number of the signal,
    /// and, after `Int`, `Quit` and `Term`, for status 0.
    ///
    /// # Errors
    /// `is_noproc` if the peer is already down; `is_bad_option` if `exec` starts it by `ssh` or in a container.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
    /// peer.signal(Signal::Term)?;
    /// assert_eq!(peer.gone().await, Reason::Killed(15));
    /// # Ok(()) }
    /// ```
    pub fn signal(&self, signal: Signal) -> Result<(), Error> {
        let current = self.current();
        check_alive(&current, "signal", true)?;
        address::check_here(&current, "signal")?;
        current.console.fault(&format!("`signal` sent {signal}"));
        current.life.request(Request::Signal(signal));
        Ok(())
    }

    /// Pauses the node's process and everything below it (SIGSTOP), and waits until all of it has stopped. The node
    /// keeps its connections, files and locks, and does nothing, like a node in a long garbage collection or on an
    /// overloaded machine. OTP has no such function.
    ///
    /// [`resume`](Self::resume) continues it. [`stop`](Self::stop), [`restart`](Self::restart) and the end of the scope
    /// resume a paused peer first.
    ///
    /// The state of the peer does not change. Calls to it time out as usual, and run after `resume`. The time of
    /// `wait_boot` continues. Heartbeats do not end a paused peer. Pausing it again is not an error.
    ///
    /// # Errors
    /// `is_noproc` if the peer is down, is being stopped, or goes down; `is_timeout` if a process below it does not
    /// stop within 5 s, and then all of it continues; `is_bad_option` if `exec` starts it by `ssh` or in a container.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # use std::time::Duration;
    /// #[remote]
    /// fn ping() -> u32 { 1 }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
    /// peer.pause().await?;
    /// let error = peer.call(ping, ()).timeout(Duration::from_millis(50)).await.unwrap_err();
    /// assert!(error.is_timeout() && error.to_string().contains("paused"));
    /// peer.resume().await?;
    /// assert_eq!(peer.call(ping, ()).await?, 1);
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn pause(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        change(self.current(), true)
    }

    /// Resumes a paused peer (SIGCONT). It has no effect on other peers. OTP has no such function.
    ///
    /// # Errors
    /// `is_noproc` if the peer is down, is being stopped, or goes down.
    pub fn resume(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        change(self.current(), false)
    }
}

/// The error of `operation` for a peer that is down or stopping.
fn no_process(peer: &Incarnation, operation: &str, status: Status) -> Error {
    let (reason, what) = match status.state {
        PeerState::Down(reason) => (Some(reason.clone()), format!("the node is already down: {reason}")),
        _ => (None, "the node is already stopping; `gone()` waits until it is down".to_owned()),
    };
    peer.error(ErrorKind::NoProcess(reason), operation, what)
}

/// Returns an error of `operation` if the peer is down, or if it is being stopped and `may_end` is false.
fn check_alive(peer: &Incarnation, operation: &str, may_end: bool) -> Result<(), Error> {
    let status = peer.life.status();
    if matches!(status.state, PeerState::Down(_)) || status.is_stopping && !may_end {
        return Err(no_process(peer, operation, status));
    }
    Ok(())
}

/// Waits for the end of the peer, and returns the error of the `operation` that failed because of it.
async fn went_down(peer: &Incarnation, operation: &str) -> Error {
    let (reason, ending) = (peer.life.wait_gone().await, peer.life.ending.get());
    let by = match ending.map(Ending::cause) {
        _ if ending.is_some_and(Ending::is_by_kill) => "was killed",
        Some(Cause::Requested | Cause::FailedStop) => "was ended",
        _ => "went down by itself",
    };
    let what = format!("the node {by} first: {reason}");
    peer.error(ErrorKind::NoProcess(Some(reason)), operation, what)
}

pub(super) fn io_thread_ended(operation: &str) -> Error {
    Error::new(ErrorKind::Io, operation, "the I/O thread has finished")
}

async fn change(current: Arc<Incarnation>, pauses: bool) -> Result<(), Error> {
    let operation = if pauses { "pause" } else { "resume" };
    // On the I/O thread, which has the timers, and so that it continues if this future is dropped.
    let changed = io_thread::run(async move {
        check_alive(&current, operation, false)?;
        // A pause must neither overtake a signal, nor suspend a crash that has begun.
        if !current.life.confirm().await {
            return Err(went_down(&current, operation).await);
        }
        let changed = {
            let _turn = current.pause.turn.lock().await;
            // Under the lock: the end of the peer either undoes the pause, or this check finds it.
            check_alive(&current, operation, false)?;
            address::check_here(&current, operation)?;
            let signal = async {
                if pauses {
                    current.pause.begin(&current.process).await
                } else {
                    current.pause.end(&current.process).await
                }
            };
            tokio::select! {
                biased;
                _ = current.process.ended() => None,
                _ = current.life.wait_gone() => None,
                changed = signal => Some(changed),
            }
        };
        match changed {
            Some(Ok(())) => {
                current.console.fault(if pauses { "paused by `pause`" } else { "resumed by `resume`" });
                Ok(())
            }
            Some(Err(error)) => {
                let (kind, what) = describe(&error);
                Err(current.error(kind, operation, what))
            }
            None => Err(went_down(&current, operation).await),
        }
    });
    changed.await.ok_or_else(|| io_thread_ended(operation))?
}

fn describe(error: &io::Error) -> (ErrorKind, String) {
    match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::TIMEDOUT) => {
            (ErrorKind::Timeout, format!("one of its processes did not pause within {}", timeouts::display(PAUSED)))
        }
        Some(Errno::PERM) => (ErrorKind::Io, "another user owns one of its processes".to_owned()),
        _ if error.kind() == io::ErrorKind::TimedOut => (ErrorKind::Timeout, error.to_string()),
        _ => (ErrorKind::Io, error.to_string()),
    }
}

/// The stop of a peer: a `'static` future that [`Peer::stop`] creates.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let stop: peer::Stop = peer::start(()).await?.stop();
/// stop.await?;
/// # Ok(()) }
/// ```
#[must_use = "a peer does not stop until this is awaited"]
pub struct Stop(Pin<Box<dyn Future<Output = Result<(), Error>> + Send>>);

impl Future for Stop {
    type Output = Result<(), Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.as_mut().poll(cx)
    }
}

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stop").finish_non_exhaustive()
    }
}
