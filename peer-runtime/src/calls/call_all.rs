//! The futures that call one function on several nodes at once.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use peer_base::util::timeouts::CALL_TIMEOUT;
use peer_node::diag::error::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::call::{Call, DecodeReply, decode_typed};
use super::callee::Callee;
use super::discard::HandOver;
use super::first_failure::{EndedCall, first_failure};
use super::send::{self, SharedArguments};
use super::spawned_tasks::TokioTaskId;
use super::untyped_call::CallCompletion;
use super::{lost_errors, not_run, request_trace};
use crate::link::pending_calls::CallName;
use crate::options::poll_result;
use crate::state::handle::PeerHandle;
use crate::state::moment::Moment;

/// The future of [`Nodes::call_all`](crate::Nodes::call_all),
/// [`hold_all`](crate::PeerSlice::hold_all) and [`with_all`](crate::RemoteSlice::with_all). It
/// sends the calls when it is first polled.
#[must_use = "the calls are not sent until they are awaited"]
pub struct CallAll<R>(CallBatch<R>);

/// The future of [`Nodes::try_call_all`](crate::Nodes::try_call_all),
/// [`try_hold_all`](crate::PeerSlice::try_hold_all) and
/// [`try_with_all`](crate::RemoteSlice::try_with_all). It sends the calls when it is first polled.
#[must_use = "the calls are not sent until they are awaited"]
pub struct TryCallAll<R>(CallBatch<R>);

impl<R> CallAll<R> {
    /// Sets the time limit, as [`Call::timeout`] does for one call.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout = timeout;
        self
    }

    /// Like `poll`, and shows each node's index and result to `on_result` when it arrives.
    pub(crate) fn poll_showing(
        &mut self,
        cx: &mut Context<'_>,
        on_result: &mut OnResult<'_, R>,
    ) -> Poll<Result<Vec<R>, Error>> {
        let mut calls = ready!(self.0.poll(cx, on_result));
        if calls.iter().any(|call| call.completion.result.is_err()) {
            // Deliver only the first failure, whose error lists the others.
            calls = vec![first_failure(calls)];
            request_trace::record_failure_of::<Self>();
        } else {
            for object in calls.iter().filter_map(|ended| ended.call.made_object()) {
                object.hand_over.get_or_init(HandOver::now);
            }
        }
        Poll::Ready(self.0.deliver_results(calls))
    }
}

type OnResult<'a, R> = dyn FnMut(usize, &Result<R, Error>) + 'a;

impl<R> TryCallAll<R> {
    /// Sets the time limit, as [`Call::timeout`] does for one call.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout = timeout;
        self
    }
}

impl<R> Future for CallAll<R> {
    type Output = Result<Vec<R>, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.poll_showing(cx, &mut |_, _| {})
    }
}

impl<R> Future for TryCallAll<R> {
    type Output = Vec<Result<R, Error>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let calls = ready!(self.0.poll(cx, &mut |_, _| {}));
        Poll::Ready(self.0.deliver_results(calls))
    }
}

/// The calls of one function on several nodes. [`CallAll`] and [`TryCallAll`] both wrap this type.
pub(crate) struct CallBatch<R> {
    /// The calls that the first poll sends.
    unsent: Option<UnsentCalls<R>>,
    name: CallName,
    timeout: Duration,
    created_in: Option<TokioTaskId>,
    made: Moment,
    sent: Vec<SentCall<R>>,
}

enum UnsentCalls<R> {
    /// Calls that are not created yet, because a restart before the first poll replaces the
    /// processes of the peers.
    ToPeers {
        peers: Vec<Arc<PeerHandle>>,
        callee: Callee,
        arguments: SharedArguments,
        decode: DecodeReply<R>,
    },
    /// Calls on objects, each of which belongs to one process.
    ToObjects(Vec<Call<R>>),
}

impl<R> UnsentCalls<R> {
    fn into_calls(self) -> Vec<Call<R>> {
        match self {
            Self::ToPeers {
                peers,
                callee,
                arguments,
                decode,
            } => {
                let call_to = |handle: &Arc<PeerHandle>| {
                    let peer = handle.current();
                    let encoded =
                        send::encode_typed_call(&peer, &callee, &|out| arguments.append_to(out));
                    Call::new(peer, callee.name.clone(), encoded, decode)
                };
                peers.iter().map(call_to).collect()
            }
            Self::ToObjects(calls) => calls,
        }
    }
}

// The results are never pinned.
impl<R> Unpin for CallBatch<R> {}

struct SentCall<R> {
    call: Call<R>,
    completion: Option<CallCompletion<R>>,
}

impl<R> CallBatch<R> {
    pub(crate) fn to_peers(
        peers: Vec<Arc<PeerHandle>>,
        callee: Callee,
        arguments: SharedArguments,
    ) -> Self
    where
        R: Serialize + DeserializeOwned,
    {
        let name = callee.name.clone();
        let unsent = UnsentCalls::ToPeers {
            peers,
            callee,
            arguments,
            decode: decode_typed,
        };
        Self::new(name, unsent)
    }

    pub(crate) fn to_objects(name: CallName, calls: Vec<Call<R>>) -> Self {
        Self::new(name, UnsentCalls::ToObjects(calls))
    }

    fn new(name: CallName, unsent: UnsentCalls<R>) -> Self {
        Self {
            unsent: Some(unsent),
            name,
            timeout: CALL_TIMEOUT,
            created_in: TokioTaskId::current(),
            made: Moment::now(),
            sent: Vec::new(),
        }
    }

    pub(crate) fn into_call_all(self) -> CallAll<R> {
        CallAll(self)
    }

    pub(crate) fn into_try_call_all(self) -> TryCallAll<R> {
        TryCallAll(self)
    }

    /// Waits until every call has ended, and returns them in the order of the peers.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        on_result: &mut OnResult<'_, R>,
    ) -> Poll<Vec<EndedCall<R>>> {
        if let Some(unsent) = self.unsent.take() {
            for call in unsent.into_calls() {
                self.sent.push(SentCall {
                    call: call.timeout(self.timeout).made_at(self.made),
                    completion: None,
                });
            }
        }

        for (index, sent) in self.sent.iter_mut().enumerate() {
            if sent.completion.is_none()
                && let Poll::Ready(completion) = sent.call.poll_completion(cx)
            {
                on_result(index, &completion.result);
                sent.completion = Some(completion);
            }
        }
        if self.sent.iter().any(|sent| sent.completion.is_none()) {
            return Poll::Pending;
        }

        let calls = self.take_ended();
        // If this is the condition of `eventually`, tell it how many answers may mean "not yet".
        let negative_count = calls
            .iter()
            .filter(|ended| ended.completion.is_negative)
            .count();
        poll_result::record_negative_answers::<R>(negative_count, calls.len());
        Poll::Ready(calls)
    }

    /// Returns the calls that have ended, and drops the others.
    fn take_ended(&mut self) -> Vec<EndedCall<R>> {
        self.sent
            .drain(..)
            .filter_map(|sent| {
                let completion = sent.completion?;
                Some(EndedCall {
                    completion,
                    call: sent.call,
                })
            })
            .collect()
    }

    /// Collects the results for the caller, and tracks whether their failures reach the test.
    fn deliver_results<C: FromIterator<Result<R, Error>>>(&self, calls: Vec<EndedCall<R>>) -> C {
        calls
            .into_iter()
            .map(|ended| ended.call.deliver_result(ended.completion, self.created_in))
            .collect()
    }

    fn fmt_debug(&self, name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(name)
            .field("function", &self.name.function)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

/// The failures so far are lost if the caller does not wait for the other nodes.
impl<R> Drop for CallBatch<R> {
    fn drop(&mut self) {
        if let Some(UnsentCalls::ToPeers { peers, .. }) = &self.unsent {
            for peer in peers {
                not_run::warn_if_never_polled(&peer.current(), &self.name, self.made);
            }
        }

        for EndedCall { call, completion } in self.take_ended() {
            if let Some(failure) = call.error_if_lost(&completion) {
                lost_errors::record(call.peer(), failure);
            }
        }
    }
}

impl<R> fmt::Debug for CallAll<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt_debug("CallAll", f)
    }
}

impl<R> fmt::Debug for TryCallAll<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt_debug("TryCallAll", f)
    }
}
