//! Sends a call, waits for its answer, and turns that into bytes or an error.
//!
//! The arguments are encoded when the call is created. The thread that first polls the call also
//! writes it to the connection, unless another frame is queued or the test has just dropped an
//! object.
//!
//! The reply passes through the I/O thread, which costs each call a third context switch. But a
//! caller that read the connection itself would block its runtime, and its call could return before
//! the origin had read what the function printed.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use peer_base::util::buffers;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use peer_node::api::value;
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::diag::panic::runtime_hint;
use peer_node::protocol::wire::closure::ObjectId;
use peer_node::protocol::wire::message::{self, CallRefusal, ToPeer};
use tokio::sync::oneshot;

use super::not_run::{self, GivenUp};
use super::object::{HeldObject, ObjectClosure, ObjectRole};
use super::send::{self, EncodedCall};
use super::spawned_tasks::TokioTaskId;
use super::{callee, connection, discard, lost_errors, node_queries, request_trace};
use crate::link::pending_calls::{CallAnswer, CallName, CallerKind, ReceivedAnswer};
use crate::link::unanswered::Unanswered;
use crate::options::poll_result;
use crate::state::address;
use crate::state::incarnation::Incarnation;
use crate::state::moment::Moment;
use crate::util::cargo;
use crate::verdicts::observation::Observation;

const STILL_RUNNING_HINT: &str =
    "the function is still running in the node; set a longer limit with `.timeout(..)`";
const CANCELLED_HINT: &str = "the call is cancelled, which can hide a deadlock (see \
                              `Remote::with_ref`); set a longer limit with `.timeout(..)`";
const UNDEF_HINT: &str = "check the names of the module and the function; the function needs \
                     `#[remote]`, and the node's executable must link its crate, for example with \
                     `use mydb as _;`";
const OBJECT_IN_USE_HINT: &str = "the calls of an object take turns; wait for a condition with \
                                  `agree` or inside `with_ref`, and not inside `with`";
const NOT_SENT_NOTE: &str = "the call was not sent";
const SENT_NOTE: &str = "the call had been sent, so its function may have begun";
const PAUSED_HINT: &str = "the node is paused; call `resume()`";
const STALLED_SYNC_HINT: &str =
    "a fault of the node's disk is holding or delaying a sync; `disk().heal()` completes it";

/// The part of a call that does not depend on the result type. It is a separate type so that its
/// code is compiled only once.
pub(super) struct UntypedCall {
    pub(super) peer: Arc<Incarnation>,
    pub(super) name: CallName,
    pub(super) timeout: Duration,
    state: CallState,
    /// The spawned task that has created the call, if any.
    pub(super) created_in: Option<TokioTaskId>,
    /// When the test has created the call.
    pub(super) made: Moment,
    /// The method with which the test has ended the node between that and the first poll.
    overtaken_by: Option<&'static str>,
    /// Who receives the result. The first poll sets this field.
    pub(super) caller: CallerKind,
    /// For a call that has had to wait for destructors: its frame, as long as it still waits.
    queued_frame: Option<Arc<Mutex<Option<Vec<u8>>>>>,
    /// Whether the test has begun the call, and does not want its result.
    is_detached: bool,
    /// The call's object, which lives at least as long as the call.
    object: Option<(Arc<HeldObject>, ObjectRole)>,
}

/// How a call has ended.
pub(super) struct CallCompletion<R> {
    pub(super) result: Result<R, Error>,
    /// When the answer arrived, or when the node began to go down.
    pub(super) at: Instant,
    /// Describes the result if it is an `Err` that the function has returned as its value.
    pub(super) returned_err: Option<String>,
    /// Whether the result is `false`, `None` or such an `Err`, which may mean "not yet" to
    /// `eventually`.
    pub(super) is_negative: bool,
}

enum CallState {
    /// The call could not be sent. The next poll takes the error.
    Failed(Option<Error>),
    Unsent {
        seq: u64,
        frame: Vec<u8>,
    },
    Sent(SentCall, oneshot::Receiver<ReceivedAnswer>),
    Done,
}

#[derive(Clone, Copy)]
struct SentCall {
    seq: u64,
    at: Instant,
}

impl UntypedCall {
    pub(super) fn new(
        peer: Arc<Incarnation>,
        name: CallName,
        encoded: Result<EncodedCall, Error>,
    ) -> Self {
        let state = match encoded {
            Ok(EncodedCall { seq, frame }) => CallState::Unsent { seq, frame },
            Err(error) => CallState::Failed(Some(error)),
        };

        Self {
            peer,
            name,
            timeout: CALL_TIMEOUT,
            state,
            created_in: TokioTaskId::current(),
            made: Moment::now(),
            overtaken_by: None,
            caller: CallerKind::Test,
            queued_frame: None,
            is_detached: false,
            object: None,
        }
    }

    pub(super) fn on_object(object: &Arc<HeldObject>, closure: &ObjectClosure) -> Self {
        let peer = object.process_for(closure.role);
        let callee = object.callee(closure);
        let encode = |out: &mut Vec<u8>| closure.arguments.append_to(out);
        let encoded = send::encode_typed_call(&peer, &callee, &encode);

        let mut call = Self::new(peer, callee.name, encoded);
        call.object = Some((Arc::clone(object), closure.role));
        call
    }

    fn operation(&self) -> String {
        format!("call to `{}`", self.name)
    }

    pub(super) fn error(&self, kind: DetailedKind, message: impl Into<String>) -> Error {
        self.peer.error(kind, self.operation(), message)
    }

    /// Remembers this function as the last one that has returned an `Err`, for reports.
    pub(super) fn record_returned_err(&self) {
        self.peer
            .link
            .calls
            .record_returned_err(self.name.display_name());
    }

    /// Sends the call. The receiver learns when the function has begun, and is closed if the call
    /// fails before.
    pub(super) fn send_and_watch(&mut self) -> Result<oneshot::Receiver<()>, Error> {
        if matches!(self.state, CallState::Sent(..) | CallState::Done) {
            let problem = "`begin` needs a call that has not been polled";
            return Err(self.error(DetailedKind::BadArg, problem));
        }

        let (begun_tx, begun_rx) = oneshot::channel();
        self.send_if_unsent(Some(begun_tx));
        Ok(begun_rx)
    }

    /// Records that the test does not want the result of this sent call.
    pub(super) fn detach(&mut self) {
        if let CallState::Sent(SentCall { seq, .. }, _) = self.state {
            self.is_detached = true;
            self.peer.link.calls.detach(seq);
        }
    }

    /// Measures the time limit of a sent call from now.
    pub(super) fn restart_time_limit(&self) {
        if let CallState::Sent(SentCall { seq, .. }, _) = self.state {
            let deadline = Deadline::after_unless_debugging(self.timeout);
            self.peer.link.calls.set_deadline(seq, deadline);
        }
    }

    /// Sends the call, or records why that has failed. `begun_tx` learns when the function begins.
    fn send_if_unsent(&mut self, begun_tx: Option<oneshot::Sender<()>>) {
        let (seq, frame) = match &mut self.state {
            CallState::Unsent { seq, frame } => (*seq, std::mem::take(frame)),
            CallState::Failed(_) => {
                self.caller = self.find_caller();
                return;
            }
            CallState::Sent(..) | CallState::Done => return,
        };

        self.caller = self.find_caller();
        self.overtaken_by = self.peer.lifecycle.end_attempt_since(self.made);
        self.state = match self.send(seq, frame, begun_tx) {
            Ok(answer) => {
                self.trace_sending(seq);
                let at = Instant::now();
                CallState::Sent(SentCall { seq, at }, answer)
            }
            Err(error) => CallState::Failed(Some(error)),
        };
    }

    /// Tells the request of a history, if one has sent this call.
    fn trace_sending(&self, seq: u64) {
        request_trace::record_sent();
        if self.object.is_some() {
            request_trace::record_turn(|| {
                let exclusive_call = self.peer.link.calls.mark_as_request(seq)?;
                Some(exclusive_call.with_location())
            });
        }
    }

    /// Finds out who receives the result: this library, as for a history or a cleanup; the
    /// condition of `eventually`; or else the test itself.
    fn find_caller(&self) -> CallerKind {
        if !self.peer.owner.errors_reach_test() {
            CallerKind::Library
        } else if poll_result::is_in_attempt() {
            CallerKind::PolledCondition
        } else {
            CallerKind::Test
        }
    }

    fn send(
        &mut self,
        seq: u64,
        frame: Vec<u8>,
        begun_tx: Option<oneshot::Sender<()>>,
    ) -> Result<oneshot::Receiver<ReceivedAnswer>, Error> {
        if let Err(error) = self.peer.check_running(|| self.operation()) {
            return Err(self.not_running_error(error));
        }
        callee::check_has_code(&self.peer, &self.name, || self.operation())?;
        if begun_tx.is_some() {
            callee::check_can_notify(&self.peer, || self.operation())?;
        }

        discard::count_call();
        if let Some((object, ObjectRole::Borrow)) = &self.object
            && self.caller == CallerKind::Library
        {
            object.record_use_in_workload();
        }
        if self.peer.owner.send_object_drops() {
            self.queued_frame = Some(Arc::default());
        }

        let write = || self.register_and_write(seq, frame, begun_tx);
        match &self.object {
            Some((object, role)) => object.send_call(&self.peer, *role, || self.operation(), write),
            None => Ok(write()),
        }
    }

    /// Makes this a call in flight. Writes its frame and starts its time limit now, or else once the
    /// test's dropped objects have ended.
    fn register_and_write(
        &self,
        seq: u64,
        frame: Vec<u8>,
        begun_tx: Option<oneshot::Sender<()>>,
    ) -> oneshot::Receiver<ReceivedAnswer> {
        let link = &self.peer.link;
        let timeout = self.timeout;
        let deadline = match self.queued_frame {
            Some(_) => Deadline::at(None),
            None => Deadline::after_unless_debugging(timeout),
        };
        let answer = link
            .calls
            .add(seq, self.name.clone(), self.caller, deadline);

        // If the connection is closed, a send fails, and the call is answered with the reason why
        // the peer went down.
        if let Some(begun_tx) = begun_tx {
            link.calls.watch_beginning(seq, begun_tx);
            link.outbox
                .send(&message::to_frame(&ToPeer::NotifyBegin { seq }));
        }
        let Some(queued_frame) = self.queued_frame.clone() else {
            link.outbox.send(&frame);
            buffers::recycle(frame);
            return answer;
        };

        *queued_frame.lock() = Some(frame);
        let peer = Arc::clone(&self.peer);
        self.peer.owner.after_object_drops(Box::new(move || {
            if peer.lifecycle.is_down() {
                return;
            }
            // Keep the lock while sending, so that a cancellation cannot overtake the call.
            let mut queued_frame = queued_frame.lock();
            if let Some(frame) = queued_frame.take() {
                let deadline = Deadline::after_unless_debugging(timeout);
                peer.link.calls.set_deadline(seq, deadline);
                peer.link.outbox.send(&frame);
            }
        }));
        answer
    }

    /// Whether the frame of the call still waits for destructors.
    fn is_queued(&self) -> bool {
        self.queued_frame
            .as_ref()
            .is_some_and(|frame| frame.lock().is_some())
    }

    /// Records that the caller no longer waits for this sent call. Cancels it if it shares an object.
    fn give_up(&self, SentCall { seq, at }: SentCall) {
        let link = &self.peer.link;
        link.unanswered.record_given_up(Unanswered {
            name: self.name.clone(),
            first_sent_at: at,
            last_sent_at: at,
            last_given_up_at: Instant::now(),
            waited_for: link.calls.waits_for(seq),
        });

        if self.name.is_shared
            && let Some(id) = self.name.object
        {
            self.cancel(seq, id);
        }
    }

    fn cancel(&self, seq: u64, id: ObjectId) {
        let unsent_frame = self
            .queued_frame
            .as_ref()
            .and_then(|frame| frame.lock().take());
        if unsent_frame.is_some() {
            connection::end_cancelled_call(&self.peer, seq);
        } else {
            // If the send fails, the call has ended with its process.
            let request = ToPeer::Cancel { seq, id };
            self.peer.link.outbox.send(&message::to_frame(&request));
        }
    }

    /// Completes the error for a peer that is not running, which the caller is about to receive.
    fn not_running_error(&self, error: Error) -> Error {
        // The error may tell the test that the peer is down, which can excuse a crash. But after a
        // restart, the test expects it of an old handle whether or not there was a crash.
        let is_old_handle = self
            .object
            .as_ref()
            .is_some_and(|(object, _)| !Arc::ptr_eq(&object.handle.current(), &self.peer));
        if !is_old_handle {
            self.peer.observe(Observation::Error);
        }

        let error = match &self.object {
            Some((object, role @ (ObjectRole::Borrow | ObjectRole::Release))) => {
                object.record_missed(*role);
                let mut error = object.explain_loss(&self.peer, error, self.operation());
                // A call from before the restart has a warning of its own.
                if is_old_handle && self.overtaken_by.is_none() {
                    object.warn_if_gone(&self.name, self.caller, &mut error);
                }
                error
            }
            Some((_, ObjectRole::Make)) | None => error,
        };
        error.note(NOT_SENT_NOTE)
    }

    /// Returns the encoded result.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<CallCompletion<Vec<u8>>> {
        let completion = match ready!(self.poll_answer(cx)) {
            Ok((sent, received)) => self.complete(sent, received),
            Err(mut error) => {
                let was_sent = false;
                request_trace::record_not_begun(was_sent);
                not_run::warn_if_refused(&self.peer, &self.name, self.caller, &mut error);

                // The call was not sent. If the node is going down, date the failure as `complete`
                // does.
                let end_began_at = self.peer.lifecycle.end_began_at();
                CallCompletion {
                    result: Err(error),
                    at: end_began_at.unwrap_or_else(Instant::now),
                    returned_err: None,
                    is_negative: false,
                }
            }
        };

        // A node may survive a signal, and then answers a late call as usual.
        if let Some(operation) = self.overtaken_by
            && let Err(error) = &completion.result
            && let DetailedKind::NoConnection(_) | DetailedKind::NoProcess(_) =
                error.unwatched_kind()
        {
            not_run::warn_of_late_poll(&self.peer, &self.name, operation);
        }
        Poll::Ready(completion)
    }

    /// Turns the node's answer into the result of the call, with the facts that a report needs.
    fn complete(&self, sent: SentCall, received: ReceivedAnswer) -> CallCompletion<Vec<u8>> {
        let completed_at = match received.answer {
            // A crash is reported late, and the errors that it causes in other nodes may overtake
            // it. So use the time at which the node began to go down.
            CallAnswer::Down(_) => self.peer.lifecycle.end_began_at().unwrap_or(received.at),
            _ => received.at,
        };

        if received.answer.is_refusal_to_begin() || self.is_queued() {
            let was_sent = true;
            request_trace::record_not_begun(was_sent);
        }

        let mut returned_err = None;
        let mut is_negative = false;
        if let CallAnswer::Reply(payload) = &received.answer {
            returned_err = received.answer.describe_failure();
            is_negative = value::is_negative(payload);
        }

        CallCompletion {
            result: self.answer_to_result(sent, received.answer),
            at: completed_at,
            returned_err,
            is_negative,
        }
    }

    /// Sends the call at the first poll, and then waits for its answer.
    fn poll_answer(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(SentCall, ReceivedAnswer), Error>> {
        self.send_if_unsent(None);

        let answered = match &mut self.state {
            CallState::Failed(error) => {
                let mut error = error.take().unwrap_or_else(|| {
                    let message = "the future was polled again after it had failed";
                    Error::new(DetailedKind::Io, "call", message)
                });
                error.set_unsent(true);
                return Poll::Ready(Err(error));
            }
            // The fallback should never be needed, because every pending call is answered before
            // its sender is dropped.
            CallState::Sent(sent, answer) => {
                let received = ready!(Pin::new(answer).poll(cx))
                    .unwrap_or_else(|_| ReceivedAnswer::now(CallAnswer::TimedOut));
                (*sent, received)
            }
            CallState::Unsent { .. } | CallState::Done => {
                let message = "the future was polled after completion";
                return Poll::Ready(Err(Error::new(DetailedKind::Io, self.operation(), message)));
            }
        };
        self.state = CallState::Done;
        Poll::Ready(Ok(answered))
    }

    /// Returns the encoded reply, or the error for the caller. Also records if the test thereby
    /// learns of a panic or an exit, because the verdict may then treat that as expected.
    fn answer_to_result(&self, sent: SentCall, answer: CallAnswer) -> Result<Vec<u8>, Error> {
        match answer {
            CallAnswer::Reply(payload) => Ok(payload),
            CallAnswer::Panic(mut panic) => {
                self.peer.record_panic_received(panic.location());
                node_queries::attach_lazy_backtrace(&self.peer, &mut panic);
                let hint = runtime_hint(&panic);
                let error = self.error(DetailedKind::Panic(panic), "");
                Err(match hint {
                    Some(hint) => error.hint(hint),
                    None => error,
                })
            }
            CallAnswer::Raised(exception) => Err(self.error(DetailedKind::Raised(exception), "")),
            CallAnswer::Refused(refusal, text) => {
                if refusal == CallRefusal::Returned {
                    self.record_returned_err();
                }
                let mut error = self.refusal_error(refusal, text);
                if matches!(refusal, CallRefusal::Undef | CallRefusal::BadArg) {
                    not_run::warn_if_refused(&self.peer, &self.name, self.caller, &mut error);
                }
                Err(error)
            }
            CallAnswer::TimedOut => {
                self.warn_if_hindered(sent.seq, GivenUp::TimedOut);
                let error = self.timeout_error(sent.seq);
                self.give_up(sent);
                Err(error)
            }
            CallAnswer::Down(reason) => {
                self.peer.observe(Observation::Error);
                let message = format!("the node went down: {}", self.peer.explain(&reason));
                let mut error = self.error(DetailedKind::NoConnection(Some(reason)), message);

                let is_unsent = self.is_queued();
                error.set_unsent(is_unsent);
                Err(error.note(if is_unsent { NOT_SENT_NOTE } else { SENT_NOTE }))
            }
        }
    }

    fn warn_if_hindered(&self, seq: u64, given_up: GivenUp) {
        not_run::warn_if_hindered(&self.peer, &self.name, seq, self.caller, given_up);
    }

    fn refusal_error(&self, refusal: CallRefusal, text: String) -> Error {
        match refusal {
            CallRefusal::Undef if self.name.closure.is_some() => {
                self.error(DetailedKind::Undef, text)
            }
            CallRefusal::Undef => {
                let text = match cargo::outdated_warning(&self.peer.identity.command_line) {
                    Some(outdated) => format!("{text}\n{outdated}"),
                    None => text,
                };
                self.error(DetailedKind::Undef, text).hint(UNDEF_HINT)
            }
            CallRefusal::BadArg => self.error(DetailedKind::BadArg, text),
            CallRefusal::TooLarge => self.error(DetailedKind::TooLarge, text),
            CallRefusal::Codec => self.error(DetailedKind::Codec, text),
            CallRefusal::NotRun => self.error(DetailedKind::Io, text),
            CallRefusal::Returned => self.error(DetailedKind::Returned, text),
        }
    }

    fn timeout_error(&self, seq: u64) -> Error {
        let peer = &self.peer;
        let mut error =
            Error::timeout(self.operation(), self.timeout, "reply").on(peer.identity.node());

        let mut hints = Vec::new();
        if peer.pause.is_paused() {
            hints.push(PAUSED_HINT.to_owned());
        } else if peer.has_stalled_sync() {
            hints.push(STALLED_SYNC_HINT.to_owned());
        } else if let Some(earlier) = peer.link.calls.waits_for(seq) {
            error = error.note(&format!(
                "it waits for its object, which the call to `{earlier}` still uses"
            ));
            hints.push(OBJECT_IN_USE_HINT.to_owned());
        } else if self.name.is_shared {
            error = error.timeout_hint(CANCELLED_HINT);
        } else {
            error = error.timeout_hint(STILL_RUNNING_HINT);
        }
        if let Some(loopback_hint) = address::loopback_hint(peer) {
            hints.push(format!("if it waits for another node: {loopback_hint}"));
        }

        if !hints.is_empty() {
            error = error.hint(hints.join("\n"));
        }
        error.output(peer.console.last_lines())
    }

    pub(super) fn decode_error(&self, length: usize, type_name: &str, problem: &str) -> Error {
        let bytes = if length == 1 {
            "1 byte".to_owned()
        } else {
            format!("{length} bytes")
        };
        self.error(
            DetailedKind::Codec,
            format!("cannot decode the reply of {bytes} as `{type_name}`: {problem}"),
        )
    }
}

impl Drop for UntypedCall {
    fn drop(&mut self) {
        let (sent, mut answer) = match std::mem::replace(&mut self.state, CallState::Done) {
            CallState::Sent(sent, answer) => (sent, answer),
            CallState::Unsent { .. } | CallState::Failed(Some(_)) => {
                not_run::warn_if_never_polled(&self.peer, &self.name, self.made);
                return;
            }
            CallState::Failed(None) | CallState::Done => return,
        };

        // Close the channel first, so that the I/O thread handles an answer that arrives later.
        answer.close();
        let is_unanswered = match answer.try_recv() {
            Ok(received) => {
                // The answer has arrived, but the test will never see a failure in it.
                if self.caller == CallerKind::Test {
                    lost_errors::record_abandoned_answer(&self.peer, &self.name, &received);
                }
                matches!(received.answer, CallAnswer::TimedOut)
            }
            Err(_) => {
                if self.is_queued() {
                    self.warn_if_hindered(sent.seq, GivenUp::DroppedBehindDestructor);
                } else if !self.is_detached {
                    self.warn_if_hindered(sent.seq, GivenUp::Dropped);
                }
                self.peer.link.calls.stop_waiting(sent.seq);
                true
            }
        };

        if is_unanswered && !self.is_detached {
            self.give_up(sent);
        }
    }
}
