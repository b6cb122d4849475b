//! Stops, kills, signals, pauses and resumes the process of a peer.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, PAUSE_TIMEOUT};
use peer_node::diag::error::{DetailedKind, Error};
use peer_report::facts::disk::loss::PowerLoss;
use tokio::sync::oneshot;

use super::peer::Peer;
use super::task::io_thread_ended_error;
use crate::calls::drop_queue::PendingDrops;
use crate::options::Signal;
use crate::os::{self, process_tree};
use crate::state::address;
use crate::state::handle::{EndRequester, PeerHandle};
use crate::state::incarnation::Incarnation;
use crate::state::lifecycle_state::LifecycleStatus;
use crate::state::machine::LifecycleRequest;
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{ExitCause, KILLED_BY_SIGKILL};
use crate::verdicts::observation::Observation;

impl Peer {
    /// Stops the peer as specified by its option `shutdown`, and waits until the peer is gone: the
    /// process has exited, and its name and ports are free. Mirrors OTP's `stop/1`, except that OTP
    /// does not wait.
    ///
    /// With [`Shutdown::Close`](crate::Shutdown::Close) it returns at once. Use
    /// [`gone`](Self::gone) to wait. To stop a peer when a value is dropped, use a
    /// [`PeerGuard`](crate::PeerGuard).
    ///
    /// # Errors
    /// `ErrorKind::NoProc` if the peer has been stopped, is being stopped, or went down by itself.
    /// A crash still fails the test, even if the test ignores this error.
    pub fn stop(&self) -> Stop {
        stop_process(self.prepare_to_end(EndRequester::Unknown))
    }

    /// Waits until the peer is gone for any reason, and returns that reason. By then the process
    /// has exited, and its name and ports are free. The wait applies to the current process, so a
    /// [`restart`](Self::restart) also completes it.
    ///
    /// This is the way to expect a crash: a peer that ends by itself does not fail the test that
    /// has received the reason. [`Crashes`](crate::Crashes) has the exceptions. After
    /// [`stop`](Self::stop), the reason is `Reason::Stopped`, and
    /// [`exit_status`](Self::exit_status) says how the process ended.
    #[doc(alias = "wait")]
    pub fn gone(&self) -> impl Future<Output = Reason> + Send + 'static {
        let current = self.current();
        async move {
            let reason = current.lifecycle.wait_gone().await;
            current.lifecycle.wait_for_forwarded_output().await;
            // The test receives the reason, which can excuse a crash.
            current.observe(Observation::Reason);
            reason
        }
    }

    /// Kills the node's process (SIGKILL), whatever it is doing, and waits until the peer is gone:
    /// the process has ended, and its name and ports are free. The state is then down for
    /// `Reason::Killed(9)`, and calls in flight fail with that reason. In OTP,
    /// `os:cmd("kill -9 ...")` does this.
    ///
    /// The descendants of the process are killed too, unless the peer has the option
    /// [`keep_children`](crate::StartOptions::keep_children).
    ///
    /// A kill does not count as a crash: it fails no test, even with
    /// [`PeerDown::Crash`](crate::PeerDown::Crash). With
    /// [`PeerDown::Continue`](crate::PeerDown::Continue), [`stop`](Self::stop) still succeeds
    /// afterwards. `kill` also works on a peer that is booting, paused or being stopped. A `stop`
    /// in progress then fails, and reports the kill as the reason. If the node was started through
    /// a prefix such as `ssh`, `kill` kills the prefix process, and the node exits when it loses
    /// its connection.
    ///
    /// If the process has already begun to crash, its exit still counts as a crash. `kill` then
    /// waits a few seconds for the exit status, and returns an error.
    ///
    /// Unlike [`stop`](Self::stop), a kill does not wait until the process is idle. So it can hide
    /// a crash that the server has not announced yet. Prefer `stop` for cleanup.
    ///
    /// # Errors
    /// `ErrorKind::NoProc` if the peer is already down, or if it exited for another reason before
    /// the kill.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// async fn serve() {
    ///     std::future::pending().await
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// let serving = peer.call(serve, ()).begin().await?;
    /// peer.kill().await?;
    /// assert_eq!(peer.state(), PeerState::Down(Reason::Killed(9)));
    /// assert_eq!(
    ///     serving.await.unwrap_err().down_reason(),
    ///     Some(&Reason::Killed(9))
    /// );
    /// # Ok(()) }
    /// ```
    pub fn kill(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        kill_process(self.prepare_to_end(EndRequester::Unknown))
    }

    /// Simulates a power loss: kills the node as [`kill`](Self::kill) does, and rolls its directory
    /// back to the contents and file names that the node had synced. [`restart`](Self::restart)
    /// starts the node again. Needs the feature `faults`. OTP has no such function.
    ///
    /// This also works on a node that is already down, because neither an exit nor a kill syncs
    /// anything. If the future is dropped, the power loss continues.
    ///
    /// # Errors
    /// `ErrorKind::BadOption` if the peer lacks the option [`disk`](crate::StartOptions::disk);
    /// `ErrorKind::NoProc` during a restart. If the node's syncs could not be tracked, the error
    /// says why, and no file is changed. That happens beyond 2 GiB of synced data, if the test
    /// process cannot keep a descriptor open for each file, for a 32-bit program, and if the
    /// directory contains a mount point. Without root, it also happens if the node has cleared
    /// `PR_SET_DUMPABLE`.
    ///
    /// ```test_harness,no_run
    /// use peer::prelude::*;
    /// #[remote]
    /// fn save() {
    ///     std::fs::write("vote", "3").unwrap()
    /// }
    /// #[peer_test(nodes = 1, disks)]
    /// async fn an_unsynced_vote_is_lost(nodes: Nodes) -> peer::Result {
    ///     nodes[0].call(save, ()).await?;
    ///     assert_eq!(nodes[0].power_off().await?.bytes(), 1);
    ///     Ok(())
    /// }
    /// ```
    pub fn power_off(&self) -> impl Future<Output = Result<PowerLoss, Error>> + Send + use<> {
        self.disk().power_off(None)
    }

    /// Returns the disk of the peer, which can hold, delay or fail syncs. Needs the feature
    /// `faults`. OTP has no such function.
    ///
    /// See [`Disk`](crate::Disk) for an example.
    pub fn disk(&self) -> super::disk::Disk {
        super::disk::Disk(self.clone())
    }

    /// Returns the clock of the peer, which can skip, jump and drift. Needs the feature `faults`.
    /// OTP has no such function.
    ///
    /// See [`Clock`](crate::Clock) for an example.
    pub fn clock(&self) -> super::clock::Clock {
        super::clock::Clock(self.clone())
    }

    /// Sends `signal` to the node's process alone. Does not wait for the signal to take effect: use
    /// [`gone`](Self::gone) or [`wait_for_line`](Self::wait_for_line) for that.
    /// If the node was started through a prefix that keeps running, such as `strace`, the signal
    /// goes to the node and not to the prefix. A paused peer receives the signal after
    /// [`resume`](Self::resume). In OTP, `os:cmd("kill ...")` does this.
    ///
    /// If the process ends, its children end too: those that do not exit by themselves are killed,
    /// and the test gets a [warning](crate::Warning::Orphan). To let them run on, use the option
    /// [`keep_children`](crate::StartOptions::keep_children).
    ///
    /// An exit caused by this signal does not count as a crash: it fails no test, even with
    /// [`PeerDown::Crash`](crate::PeerDown::Crash). The same holds for an exit status of 128 plus
    /// the signal number. After `Int`, `Quit` or `Term`, it also holds for exit status 0. If the
    /// process catches the signal and exits with another status, as a Go program does after `Quit`,
    /// that is a crash: await `gone` to expect it.
    ///
    /// To end a peer, use [`stop`](Self::stop) or [`kill`](Self::kill), which wait until it is
    /// gone.
    ///
    /// # Errors
    /// `ErrorKind::NoProc` if the peer is already down; `ErrorKind::BadOption` if the option `exec`
    /// starts the peer over `ssh` or in a container. Also `ErrorKind::BadOption` on Windows, except
    /// for [`Signal::Kill`], and for [`Signal::Int`], which presses Ctrl-C for the peer and its
    /// descendants.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// peer.signal(Signal::Term)?;
    /// assert_eq!(peer.gone().await, Reason::Killed(15));
    /// # Ok(()) }
    /// ```
    pub fn signal(&self, signal: Signal) -> Result<(), Error> {
        if let Some(problem) = signal.missing_support() {
            let hint = "use `stop`, `kill`, `Signal::Int` or `Signal::Kill`";
            return Err(refuse_unsupported(&self.current(), "signal", problem).hint(hint));
        }

        let ends_process = matches!(
            signal,
            Signal::Int | Signal::Quit | Signal::Term | Signal::Kill
        );
        let current = if ends_process {
            let current = self.prepare_to_end(EndRequester::Unknown);
            current.record_end_attempt("signal");
            current
        } else {
            self.current()
        };
        current.observe(Observation::EndAttempt);

        check_not_down(&current, "signal")?;
        address::check_process_accessible(&current, "signal")?;

        current
            .console
            .note_fault(&format!("`signal` sent {signal}"));
        current.lifecycle.request(LifecycleRequest::Signal(signal));
        Ok(())
    }

    /// Pauses the node's process and all its descendants (SIGSTOP), and waits until all of them
    /// have stopped. The node keeps its connections, files and locks, but does nothing, like a node
    /// in a long garbage collection or on an overloaded machine. OTP has no such function.
    ///
    /// Call [`resume`](Self::resume) to let the peer continue. [`stop`](Self::stop),
    /// [`restart`](Self::restart) and the end of the scope resume a paused peer first. A peer of a
    /// group stays as a test has left it, so resume or restart it before that test ends.
    ///
    /// The state of the peer does not change, and reports show it as `running, paused`. Calls to a
    /// paused peer time out as usual, and run after `resume`. The `wait_boot` timer keeps running.
    /// Missed heartbeats do not take a paused peer down. Pausing a paused peer is not an error.
    ///
    /// # Errors
    /// `ErrorKind::NoProc` if the peer is down, is being stopped, or goes down; `is_timeout` if a
    /// descendant process does not stop within 5 s, in which case all processes are resumed;
    /// `ErrorKind::BadOption` if the option `exec` starts the peer over `ssh` or in a container,
    /// and on Windows.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # use std::time::Duration;
    /// #[remote]
    /// fn ping() -> u32 {
    ///     1
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// peer.pause().await?;
    /// let error = peer
    ///     .call(ping, ())
    ///     .timeout(Duration::from_millis(50))
    ///     .await
    ///     .unwrap_err();
    /// assert!(error.is_timeout() && error.to_string().contains("paused"));
    /// peer.resume().await?;
    /// assert_eq!(peer.call(ping, ()).await?, 1);
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn pause(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        set_paused(self.current(), PauseChange::Pause)
    }

    /// Resumes a paused peer (SIGCONT). Has no effect on a peer that is not paused. OTP has no such
    /// function.
    ///
    /// As after any SIGSTOP, a system call with a time-out may then fail with `EINTR` in the peer.
    ///
    /// # Errors
    /// `ErrorKind::NoProc` if the peer is down, is being stopped, or goes down.
    pub fn resume(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        set_paused(self.current(), PauseChange::Resume)
    }

    /// Returns the current process, after its scope has learned that the caller will end it. The
    /// scope uses that to recognize the guards that a test drops as it returns.
    pub(super) fn prepare_to_end(&self, requester: EndRequester) -> Arc<Incarnation> {
        let current = self.current();
        let owner = &self.handle.launch_spec().owner;
        owner.before_end_request(&current, requester);
        current
    }
}

/// Implements [`Peer::stop`].
pub(super) fn stop_process(current: Arc<Incarnation>) -> Stop {
    Stop(Box::pin(async move {
        let result = stop_and_wait(Arc::clone(&current)).await;
        current.lifecycle.wait_for_forwarded_output().await;
        result
    }))
}

async fn stop_and_wait(current: Arc<Incarnation>) -> Result<(), Error> {
    current.record_end_attempt("stop");
    let drops = PendingDrops::before_stop(&*current.owner);
    let stopped = if drops.is_empty() {
        request_stop(&current)?
    } else {
        // Wait on the I/O thread, so that the stop follows even if this future is dropped.
        let current = Arc::clone(&current);
        let request = io_thread::run(async move {
            drops.wait().await;
            request_stop(&current)
        });
        request
            .await
            .ok_or_else(|| io_thread_ended_error("stop"))??
    };
    if stopped.await.is_ok() {
        return Ok(());
    }

    // The process exited for another reason first. Wait on the I/O thread, because the
    // caller may be a thread-local destructor, in which waiting with tokio panics.
    let error = io_thread::run(async move { wait_for_down_error(&current, "stop").await });
    Err(error.await.unwrap_or_else(|| io_thread_ended_error("stop")))
}

/// Implements [`Peer::kill`].
pub(super) async fn kill_process(current: Arc<Incarnation>) -> Result<(), Error> {
    let result = kill_and_wait(Arc::clone(&current)).await;
    current.lifecycle.wait_for_forwarded_output().await;
    result
}

async fn kill_and_wait(current: Arc<Incarnation>) -> Result<(), Error> {
    current.record_end_attempt("kill");
    current.observe(Observation::EndAttempt);
    check_not_down(&current, "kill")?;
    let drops = PendingDrops::before_fault(&*current.owner);

    // Run on the I/O thread, because the caller may be a thread-local destructor, in which
    // waiting with tokio panics.
    let killed = io_thread::run(async move {
        drops.wait().await;
        let is_killed = current.kill("kill").await;
        if is_killed {
            Ok(())
        } else {
            Err(wait_for_down_error(&current, "kill").await)
        }
    });
    killed.await.ok_or_else(|| io_thread_ended_error("kill"))?
}

/// Asks the control task to stop the peer. The receiver learns when that has succeeded.
fn request_stop(peer: &Incarnation) -> Result<oneshot::Receiver<()>, Error> {
    // The verdict must know of this request, even if it comes too late.
    peer.observe(Observation::EndAttempt);
    peer.lifecycle
        .request_stop(LifecycleRequest::Stop(Reason::Stopped))
        .map_err(|status| no_process_error(peer, "stop", status))
}

/// Builds the error for an operation that this system lacks.
fn refuse_unsupported(peer: &Incarnation, operation: &str, problem: String) -> Error {
    peer.error(DetailedKind::BadOption, operation, problem)
}

/// Builds the error that `operation` returns when the peer is down or stopping.
fn no_process_error(peer: &Incarnation, operation: &str, status: LifecycleStatus) -> Error {
    if let PeerState::Down(reason) = status.state {
        let message = format!("the node is already down: {}", peer.explain(&reason));
        peer.error(DetailedKind::NoProcess(Some(reason)), operation, message)
    } else {
        let message = "the node is already stopping; call `gone()` to wait until the node is down";
        peer.error(DetailedKind::NoProcess(None), operation, message)
    }
}

fn check_not_down(peer: &Incarnation, operation: &str) -> Result<(), Error> {
    let status = peer.lifecycle.status();
    if matches!(status.state, PeerState::Down(_)) {
        return Err(no_process_error(peer, operation, status));
    }
    Ok(())
}

fn check_not_down_or_stopping(peer: &Incarnation, operation: &str) -> Result<(), Error> {
    let status = peer.lifecycle.status();
    if matches!(status.state, PeerState::Down(_)) || status.is_stopping {
        return Err(no_process_error(peer, operation, status));
    }
    Ok(())
}

/// Waits until the peer is gone, and returns the error for an `operation` that failed because the
/// peer went down.
async fn wait_for_down_error(peer: &Incarnation, operation: &str) -> Error {
    let reason = peer.lifecycle.wait_gone().await;

    let how_it_ended = match peer.lifecycle.ending.get() {
        Some(ending) if ending.is_by_kill() => "was killed",
        Some(ending) if !matches!(ending.cause(), ExitCause::Finished | ExitCause::Crash) => {
            "was ended"
        }
        _ => "went down by itself",
    };
    let message = format!("the node {how_it_ended} first: {}", peer.explain(&reason));
    peer.error(DetailedKind::NoProcess(Some(reason)), operation, message)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PauseChange {
    Pause,
    Resume,
}

impl PauseChange {
    fn operation(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
        }
    }

    fn console_note(self) -> &'static str {
        match self {
            Self::Pause => "paused by `pause`",
            Self::Resume => "resumed by `resume`",
        }
    }
}

async fn set_paused(current: Arc<Incarnation>, change: PauseChange) -> Result<(), Error> {
    if !process_tree::CAN_PAUSE {
        let problem = format!("{} cannot pause a process", os::SYSTEM_NAME);
        return Err(refuse_unsupported(&current, change.operation(), problem));
    }

    let is_pause = change == PauseChange::Pause;
    let drops = is_pause.then(|| PendingDrops::before_fault(&*current.owner));

    // Run on the I/O thread. That thread provides the timers, and continues the operation even if
    // this future is dropped.
    let task = io_thread::run(async move {
        if let Some(drops) = drops {
            drops.wait().await;
        }
        apply_pause_change(&current, change).await
    });
    task.await
        .ok_or_else(|| io_thread_ended_error(change.operation()))?
}

async fn apply_pause_change(peer: &Incarnation, change: PauseChange) -> Result<(), Error> {
    let operation = change.operation();
    check_not_down_or_stopping(peer, operation)?;

    // First wait until earlier requests are delivered, and check that the process is not crashing.
    // A pause must not overtake an earlier signal, or suspend a process that has begun to crash.
    if !peer.lifecycle.confirm_running().await {
        return Err(wait_for_down_error(peer, operation).await);
    }

    let result = {
        let _transition = peer.pause.transition.lock().await;
        // Check again under the lock, because a stop may have begun in the meantime. A stop that
        // begins after this check undoes the pause itself.
        check_not_down_or_stopping(peer, operation)?;
        address::check_process_accessible(peer, operation)?;
        signal_pause_change(peer, change).await
    };

    match result {
        Some(Ok(())) => {
            peer.console.note_fault(change.console_note());
            Ok(())
        }
        Some(Err(error)) => Err(pause_error(peer, operation, &error)),
        // The peer went down before the change was confirmed.
        None => Err(wait_for_down_error(peer, operation).await),
    }
}

/// Suspends or resumes the processes of the peer. Returns `None` if the peer goes down first,
/// unless its exit shows that a resume has worked. The caller must hold `pause.transition`.
async fn signal_pause_change(peer: &Incarnation, change: PauseChange) -> Option<io::Result<()>> {
    let ends_pause = change == PauseChange::Resume && peer.pause.is_paused();
    let signal = async {
        match change {
            PauseChange::Pause => peer.pause.suspend(&peer.process).await,
            PauseChange::Resume => peer.pause.resume(&peer.process).await,
        }
    };

    tokio::select! {
        biased;
        reason = peer.process.ended() => {
            // Only SIGKILL ends a paused process. Any other end shows that it has resumed.
            let has_resumed = matches!(reason, Reason::Exited(_) | Reason::Killed(_))
                && reason != KILLED_BY_SIGKILL;
            if ends_pause && has_resumed { Some(Ok(())) } else { None }
        }
        _ = peer.lifecycle.wait_gone() => None,
        result = signal => Some(result),
    }
}

impl PeerHandle {
    /// Pauses the process for `time`, without a note in its output. Does nothing if it is paused
    /// already or is going down. A `pause` or a stop waits until that time is over.
    pub async fn pause_silently_for(&self, time: Duration) -> Result<(), Error> {
        // Errors name the fault that consists of such pauses.
        const OPERATION: &str = "slow";
        let current = self.current();

        let task = io_thread::run(async move {
            let _transition = current.pause.transition.lock().await;
            if current.pause.is_paused() || check_not_down_or_stopping(&current, OPERATION).is_err()
            {
                return Ok(());
            }
            address::check_process_accessible(&current, OPERATION)?;

            let pause_and_resume = async {
                current.pause.suspend(&current.process).await?;
                io_thread::sleep(time).await;
                current.pause.resume(&current.process).await
            };
            tokio::select! {
                biased;
                _ = current.process.ended() => Ok(()),
                result = pause_and_resume => {
                    result.map_err(|error| pause_error(&current, OPERATION, &error))
                }
            }
        });
        task.await.ok_or_else(|| io_thread_ended_error(OPERATION))?
    }
}

fn pause_error(peer: &Incarnation, operation: &str, error: &io::Error) -> Error {
    let is_from_system = error.raw_os_error().is_some();
    match error.kind() {
        // The keeper has given up waiting for a process to stop.
        io::ErrorKind::TimedOut if is_from_system => {
            let limit = timeouts::format_duration(PAUSE_TIMEOUT);
            let message = format!("one of the peer's processes did not pause within {limit}");
            peer.error(DetailedKind::Timeout, operation, message)
        }
        _ if process_tree::is_refused_for_other_user(error) => {
            let message = "another user owns one of the peer's processes";
            peer.error(DetailedKind::Io, operation, message)
        }
        // The keeper or the host has not answered, and the error says which.
        io::ErrorKind::TimedOut => peer.error(DetailedKind::Timeout, operation, error.to_string()),
        _ => peer.error(DetailedKind::Io, operation, error.to_string()),
    }
}

/// The `'static` future that [`Peer::stop`] returns. Awaiting it stops the peer.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let stop: peer::Stop = peer::ct_peer!().await?.stop();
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
