//! The future that represents a remote call on the caller's side.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use peer_base::util::buffers;
use peer_node::api::codec;
use peer_node::api::value::{self, Decoded, WrittenAs};
use peer_node::diag::error::{DetailedKind, Error};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::object::{HeldObject, ObjectClosure};
use super::send::EncodedCall;
use super::spawned_tasks::{self, TokioTaskId};
use super::untyped_call::{CallCompletion, UntypedCall};
use super::{changed_values, lost_errors, request_trace};
use crate::link::pending_calls::{CallName, CallerKind};
use crate::state::incarnation::Incarnation;
use crate::state::moment::Moment;
use crate::verdicts::lost_error::{LostError, LostErrorKind};

/// A `'static` future for a remote call. The call is sent when the future is first polled.
///
/// [`Peer::call`](crate::Peer::call), [`Peer::apply`](crate::Peer::apply),
/// [`Peer::hold`](crate::Peer::hold) and the methods of [`Remote`](crate::Remote) return it. It
/// waits 5 s for the result, unless [`timeout`](Self::timeout) sets another limit. After a timeout
/// or a drop of the future, the function keeps running in the node, and reports show the call until
/// the function finishes. If it then fails, the test gets a [warning](crate::Warning::Lost). Only
/// a call of [`with_ref`](crate::Remote::with_ref) is cancelled instead.
///
/// To interrupt a function, [`begin`](Self::begin) its call first. A call that does not run because
/// of how the test is written is a [warning](crate::Warning::Call), even if the test receives its
/// error.
///
/// A call does not time out if its node has exited before the limit. It fails with the reason of
/// that exit. After a crash, this can take up to 40 s longer than the limit, because the origin
/// first waits for the node's descendants and finds the source line.
///
/// ```
/// use peer::prelude::*;
/// # use std::time::Duration;
/// #[remote]
/// fn double(n: u32) -> u32 {
///     2 * n
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!().await?;
/// assert_eq!(
///     peer.call(double, (4,))
///         .timeout(Duration::from_secs(30))
///         .await?,
///     8
/// );
/// assert_eq!(peer.call(double, (4,)).timeout(peer::UNLIMITED).await?, 8);
/// # peer.stop().await?; Ok(()) }
/// ```
#[must_use = "a call is not sent until it is awaited; to go on while its function runs, await `begin()`"]
pub struct Call<R> {
    call: UntypedCall,
    output: CallOutput<R>,
}

/// Turns a reply into a value.
pub(crate) type DecodeReply<R> = fn(&[u8]) -> Result<Decoded<R>, codec::CodecError>;

/// Where the result of a successful call comes from.
enum CallOutput<R> {
    Reply(DecodeReply<R>),
    /// The call has made the object, and its result is a handle to that.
    Handle(Arc<HeldObject>, fn(Arc<HeldObject>) -> R),
}

/// Decodes the reply of a node that runs the origin's build.
pub(crate) fn decode_typed<R: Serialize + DeserializeOwned>(
    bytes: &[u8],
) -> Result<Decoded<R>, codec::CodecError> {
    Ok(value::decode_and_compare(bytes, WrittenAs::SameType)?)
}

impl<R> Call<R> {
    pub(crate) fn new(
        peer: Arc<Incarnation>,
        name: CallName,
        encoded: Result<EncodedCall, Error>,
        decode: DecodeReply<R>,
    ) -> Self {
        Self {
            call: UntypedCall::new(peer, name, encoded),
            output: CallOutput::Reply(decode),
        }
    }

    /// Creates the call that makes `object`. Its result is what `to_handle` returns.
    pub(crate) fn making(object: Arc<HeldObject>, to_handle: fn(Arc<HeldObject>) -> R) -> Self {
        Self {
            call: UntypedCall::on_object(&object, &object.maker),
            output: CallOutput::Handle(object, to_handle),
        }
    }

    /// Creates a call that uses or releases `object`.
    pub(crate) fn on_object(object: &Arc<HeldObject>, closure: &ObjectClosure) -> Self
    where
        R: Serialize + DeserializeOwned,
    {
        Self {
            call: UntypedCall::on_object(object, closure),
            output: CallOutput::Reply(decode_typed),
        }
    }

    /// Sets the time limit, measured from the first poll. The limit can be
    /// [`UNLIMITED`](crate::UNLIMITED). It does not count the wait for the destructors of
    /// [objects](crate::Remote) that the test has dropped before.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.call.timeout = timeout;
        self
    }

    pub(super) fn untyped(&mut self) -> &mut UntypedCall {
        &mut self.call
    }

    pub(super) fn peer(&self) -> &Incarnation {
        &self.call.peer
    }

    /// Dates the call back to the creation of the future that has now created it.
    pub(super) fn made_at(mut self, made: Moment) -> Self {
        self.call.made = made;
        self
    }

    /// Returns the object that this call makes, if any.
    pub(super) fn made_object(&self) -> Option<&HeldObject> {
        match &self.output {
            CallOutput::Handle(object, _) => Some(object),
            CallOutput::Reply(_) => None,
        }
    }

    /// Polls the call, and decodes its reply. The caller must pass the completion to
    /// [`Self::deliver_result`], or else deal with a failure in it.
    pub(super) fn poll_completion(&mut self, cx: &mut Context<'_>) -> Poll<CallCompletion<R>> {
        let encoded = ready!(self.call.poll(cx));
        Poll::Ready(CallCompletion {
            result: encoded
                .result
                .and_then(|payload| self.decode_reply(payload)),
            at: encoded.at,
            returned_err: encoded.returned_err,
            is_negative: encoded.is_negative,
        })
    }

    fn decode_reply(&self, payload: Vec<u8>) -> Result<R, Error> {
        let decode = match &self.output {
            CallOutput::Reply(decode) => decode,
            CallOutput::Handle(object, to_handle) => {
                object.record_made(&self.call.peer, self.call.timeout);
                return Ok(to_handle(Arc::clone(object)));
            }
        };

        let decoded = decode(&payload).map_err(|problem| {
            let type_name = std::any::type_name::<R>();
            self.call
                .decode_error(payload.len(), type_name, &problem.to_string())
        })?;

        if let Some(change) = &decoded.change {
            let subject = format!("the result of {}", self.call.name.with_location());
            changed_values::warn(self.peer(), &subject, change);
        }
        if codec::is_err::<R>(&payload) {
            self.call.record_returned_err();
        }
        buffers::recycle(payload);
        Ok(decoded.value)
    }

    /// Returns the record of the failure in `completion`, for the case that the test never receives
    /// it. Returns `None` if the call has succeeded, or if the test need not receive its failure.
    pub(super) fn error_if_lost(&self, completion: &CallCompletion<R>) -> Option<LostError> {
        let failure = match &completion.result {
            Ok(_) => {
                let returned_err = completion.returned_err.as_ref()?;
                lost_errors::from_call_failure(&self.call.name, returned_err, completion.at)
            }
            Err(error) => lost_errors::from_call_error(&self.call.name, error, completion.at)?,
        };

        match self.call.caller {
            CallerKind::Test => Some(failure),
            // The condition of `eventually` may fail and be tried again, so only its panic matters.
            CallerKind::PolledCondition if failure.kind == LostErrorKind::Panic => Some(failure),
            CallerKind::PolledCondition | CallerKind::Library => None,
        }
    }

    /// The error for an `Err` that the function has returned as its value.
    pub(super) fn returned_error(&self, text: &str) -> Error {
        self.call.error(DetailedKind::Returned, text)
    }

    /// Returns the result for the caller, and tracks whether a failure in it reaches the test.
    /// `created_in` is the task that created the future which the caller awaits.
    pub(super) fn deliver_result(
        &self,
        mut completion: CallCompletion<R>,
        created_in: Option<TokioTaskId>,
    ) -> Result<R, Error> {
        if let Some(failure) = self.error_if_lost(&completion) {
            spawned_tasks::track_failure(
                self.peer(),
                failure,
                completion.result.as_mut().err(),
                created_in,
            );
        }
        completion.result
    }
}

impl<R> Future for Call<R> {
    type Output = Result<R, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let completion = ready!(self.poll_completion(cx));
        if completion.result.is_err() {
            request_trace::record_failure_of::<Self>();
        }
        Poll::Ready(self.deliver_result(completion, self.call.created_in))
    }
}

impl<R> fmt::Debug for Call<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UntypedCall { name, timeout, .. } = &self.call;
        f.debug_struct("Call")
            .field("function", &name.function)
            .field("timeout", timeout)
            .finish_non_exhaustive()
    }
}
