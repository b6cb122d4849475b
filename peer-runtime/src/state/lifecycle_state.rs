//! The lifecycle state that a peer's handles share with its control task. The handles send
//! requests, and read the state that the control task publishes.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use super::machine::LifecycleRequest;
use super::moment::Moment;
use super::peer_state::PeerState;
use crate::options::PeerDown;
use crate::verdicts::ending::ProcessEnding;
use crate::verdicts::fault_allowances::ExitAllowance;
use crate::verdicts::observation::Observations;
use crate::verdicts::unexpected_exit::UnexpectedExit;

pub(crate) struct QueuedRequest {
    pub(crate) request: LifecycleRequest,
    /// Notifies the requester, if it waits. The sender is dropped without an answer if the process
    /// exits for another reason first.
    pub(crate) done: Option<oneshot::Sender<()>>,
}

pub struct LifecycleState {
    status: Mutex<LifecycleStatus>,
    requests: mpsc::UnboundedSender<QueuedRequest>,
    gone: watch::Sender<bool>,
    /// Set after `gone`, once the owner has forwarded the last output of the process.
    output_forwarded: watch::Sender<bool>,
    /// When the process was first seen to be exiting. Reset to `None` whenever the process is seen
    /// to be healthy.
    pub(crate) ending_since: Mutex<Option<Instant>>,
    /// When the process became ready.
    pub(crate) ready_at: OnceLock<Instant>,
    /// When the test or the end of its scope first tried to end the process.
    pub(crate) end_requested_at: OnceLock<Instant>,
    /// The last method with which a caller has tried to end the process, and when it did.
    last_end_attempt: Mutex<Option<(&'static str, Moment)>>,
    /// How the process ended. Set before the state becomes `Down`.
    pub(crate) ending: OnceLock<ProcessEnding>,
    /// Set if the process exited without being asked to, or if a requested stop failed.
    pub(crate) unexpected: OnceLock<Arc<UnexpectedExit>>,
    pub(crate) observations: Arc<Observations>,
    /// The faults that allow this process to exit.
    pub exit_allowance: ExitAllowance,
}

#[derive(Clone, Debug)]
pub(crate) struct LifecycleStatus {
    pub(crate) state: PeerState,
    /// Whether a stop has been requested. A process accepts only one stop request.
    pub(crate) is_stopping: bool,
    /// Whether one call to `stop` will still succeed although the peer is down.
    /// `PeerDown::Continue` allows this.
    pub(crate) accepts_stop_when_down: bool,
}

impl LifecycleState {
    /// Also returns the receiver of the requests, which is for the control task.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<QueuedRequest>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let (gone, _) = watch::channel(false);
        let (output_forwarded, _) = watch::channel(false);

        let lifecycle = Self {
            status: Mutex::new(LifecycleStatus {
                state: PeerState::Booting,
                is_stopping: false,
                accepts_stop_when_down: false,
            }),
            requests: sender,
            gone,
            output_forwarded,
            ending_since: Mutex::new(None),
            ready_at: OnceLock::new(),
            end_requested_at: OnceLock::new(),
            last_end_attempt: Mutex::new(None),
            ending: OnceLock::new(),
            unexpected: OnceLock::new(),
            observations: Arc::default(),
            exit_allowance: ExitAllowance::default(),
        };
        (lifecycle, receiver)
    }

    pub(crate) fn state(&self) -> PeerState {
        self.status.lock().state.clone()
    }

    pub fn is_down(&self) -> bool {
        matches!(self.status.lock().state, PeerState::Down(_))
    }

    /// Whether the process is down because the test has killed it or cut its power.
    pub fn was_killed(&self) -> bool {
        self.is_down() && self.ending.get().is_some_and(ProcessEnding::is_by_kill)
    }

    /// Whether the process has ended while a fault allowed that.
    pub fn has_allowed_exit(&self) -> bool {
        self.ending
            .get()
            .is_some_and(ProcessEnding::is_allowed_by_fault)
    }

    pub(crate) fn status(&self) -> LifecycleStatus {
        self.status.lock().clone()
    }

    /// Tells the handles that the boot is complete. Only the control task calls this.
    pub(crate) fn publish_running(&self) {
        self.ready_at.get_or_init(Instant::now);
        self.status.lock().state = PeerState::Running;
    }

    /// Tells the handles that the peer is down. Only the control task calls this.
    pub(crate) fn publish_down(&self, reason: Reason, peer_down: Option<PeerDown>) {
        let is_stopped = matches!(reason, Reason::Stopped | Reason::ScopeEnded);

        let mut status = self.status.lock();
        status.state = PeerState::Down(reason);
        status.accepts_stop_when_down = !is_stopped && peer_down == Some(PeerDown::Continue);
    }

    /// Announces that the process is gone. Only the control task calls this.
    pub(crate) fn publish_gone(&self) {
        self.gone.send_replace(true);
    }

    /// Ends [`Self::wait_for_forwarded_output`]. The control task calls this as its last step.
    pub(crate) fn publish_output_forwarded(&self) {
        self.output_forwarded.send_replace(true);
    }

    /// Drops all pending requests and rejects future ones, so that their requesters stop waiting.
    /// Only the control task calls this.
    pub(crate) fn close_requests(&self, receiver: &mut mpsc::UnboundedReceiver<QueuedRequest>) {
        // Every request is sent under this lock. Without the lock, a request sent concurrently with
        // `close` could stay in the channel forever.
        let status = self.status.lock();
        receiver.close();
        drop(status);

        while let Ok(request) = receiver.try_recv() {
            drop(request);
        }
    }

    /// The caller must hold the lock of `status`; [`Self::close_requests`] gives the reason.
    fn enqueue(&self, request: LifecycleRequest, done: Option<oneshot::Sender<()>>) {
        // The send fails if the process has already exited. That drops `done`, from which a waiting
        // requester learns of the exit.
        let _ = self.requests.send(QueuedRequest { request, done });
    }

    /// Sends `request` to the control task, without waiting for its effect.
    pub(crate) fn request(&self, request: LifecycleRequest) {
        let _status = self.status.lock();
        self.enqueue(request, None);
    }

    /// Sends a [`LifecycleRequest::Stop`] or a [`LifecycleRequest::Abandon`]. If the peer is
    /// already stopping or down, returns its status as the error. The exception is a peer with
    /// `accepts_stop_when_down` set, for which one request succeeds immediately.
    pub(crate) fn request_stop(
        &self,
        request: LifecycleRequest,
    ) -> Result<oneshot::Receiver<()>, LifecycleStatus> {
        let mut status = self.status.lock();
        let (stopped_tx, stopped_rx) = oneshot::channel();

        if status.accepts_stop_when_down {
            status.accepts_stop_when_down = false;
            // The send cannot fail, because the receiver `stopped_rx` is still alive.
            let _ = stopped_tx.send(());
            return Ok(stopped_rx);
        }
        if status.is_stopping || matches!(status.state, PeerState::Down(_)) {
            return Err(status.clone());
        }

        status.is_stopping = true;
        self.enqueue(request, Some(stopped_tx));
        Ok(stopped_rx)
    }

    /// Waits until all earlier requests are delivered. If the process has begun to crash, also
    /// waits for it to exit. Returns whether the process is still running.
    pub(crate) fn confirm_running(&self) -> impl Future<Output = bool> + Send + use<> {
        let _status = self.status.lock();
        let (confirmed_tx, confirmed_rx) = oneshot::channel();
        self.enqueue(LifecycleRequest::Confirm, Some(confirmed_tx));
        async { confirmed_rx.await.is_ok() }
    }

    /// Waits until the process has ended and its name and ports are free. Returns why it went down.
    pub async fn wait_gone(&self) -> Reason {
        // The control task sets `ending` before `gone`, so the fallback below is never needed.
        io_thread::wait_until_set(&mut self.gone.subscribe()).await;
        self.ending
            .get()
            .map_or(Reason::ConnectionClosed, |ending| ending.reason().clone())
    }

    /// If the peer is down, waits until its output is in the captured output of its plain test.
    ///
    /// A public method that waits for the end of a process calls this before it returns. The test may
    /// return next, and libtest ignores later lines. This is no part of [`Self::wait_gone`], so that
    /// slow output cannot delay the detection of a crash.
    pub(crate) async fn wait_for_forwarded_output(&self) {
        let is_forwarded = *self.output_forwarded.borrow();
        if is_forwarded || !self.is_down() {
            return;
        }

        // Wait on the I/O thread, because the caller may be a thread-local destructor, in which
        // waiting with tokio panics.
        let mut forwarded = self.output_forwarded.subscribe();
        io_thread::run(async move { io_thread::wait_until_set(&mut forwarded).await }).await;
    }

    /// Records that the calling thread now ends the process with the method `operation`.
    pub(crate) fn record_end_attempt(&self, operation: &'static str) {
        *self.last_end_attempt.lock() = Some((operation, Moment::now()));
    }

    /// Whether any code has asked for the end of the process.
    pub fn was_end_requested(&self) -> bool {
        self.end_requested_at.get().is_some()
    }

    pub(crate) fn has_end_attempt(&self) -> bool {
        self.last_end_attempt.lock().is_some()
    }

    /// Returns the method with which the thread of `moment` has since tried to end the process.
    pub(crate) fn end_attempt_since(&self, moment: Moment) -> Option<&'static str> {
        let (operation, attempted) = (*self.last_end_attempt.lock())?;
        moment.precedes(attempted).then_some(operation)
    }

    /// When the process began to exit on its own, or else when its end was requested.
    pub(crate) fn end_began_at(&self) -> Option<Instant> {
        match self.unexpected.get() {
            Some(exit) => Some(exit.at),
            None => self.end_requested_at.get().copied(),
        }
    }

    /// Returns the exit reason if the process had begun to exit on its own by `time`.
    pub(crate) fn own_exit_before(&self, time: Instant) -> Option<Reason> {
        let exit = self.unexpected.get()?;
        if exit.at > time || exit.was_stopping() {
            return None;
        }
        Some(exit.ending.exit.clone())
    }
}

// These methods are used when a test's scope ends, and for the peers that are still running then.
impl LifecycleState {
    /// Begins to stop the peer because its scope is ending. Does nothing if the peer is already
    /// stopping or down.
    pub(crate) fn end_with_scope(&self) {
        let _ = self.request_stop(LifecycleRequest::Stop(Reason::ScopeEnded));
    }

    /// Kills the peer because its scope has no time left to wait for a normal stop.
    pub(crate) fn abandon_with_scope(&self) {
        self.request(LifecycleRequest::Abandon(Reason::ScopeEnded));
    }

    /// If the process has begun to exit, waits until the peer is gone.
    pub async fn wait_gone_if_exiting(&self) {
        if !self.confirm_running().await {
            self.wait_gone().await;
        }
    }

    pub fn unexpected_exit(&self) -> Option<Arc<UnexpectedExit>> {
        self.unexpected.get().cloned()
    }
}
