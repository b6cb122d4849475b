//! The futures that call one function on several nodes at once.

use std::any::type_name;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use peer_base::util::buffers;
use peer_base::util::timeouts::CALL_TIMEOUT;
use peer_node::api::codec::CodecError;
use peer_node::api::value::{self, ValueError};
use peer_node::diag::error::Error;
use peer_node::protocol::registry::RemoteFn;

use super::call::{Call, CallCompletion};
use super::first_failure::{EndedCall, first_failure};
use super::spawned_tasks::TokioTaskId;
use super::{lost_errors, send};
use crate::link::pending_calls::CallName;
use crate::options::poll_result;
use crate::state::handle::PeerHandle;

/// The future of [`Nodes::call_all`](crate::Nodes::call_all). It sends the calls when it is first
/// polled.
#[must_use = "the calls are not sent until they are awaited"]
pub struct CallAll<R>(CallBatch<R>);

/// The future of [`Nodes::try_call_all`](crate::Nodes::try_call_all). It sends the calls when it is
/// first polled.
#[must_use = "the calls are not sent until they are awaited"]
pub struct TryCallAll<R>(CallBatch<R>);

impl<R> CallAll<R> {
    /// Sets the time limit, as [`Call::timeout`] does for one call.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout = timeout;
        self
    }
}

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
        let mut calls = ready!(self.0.poll(cx));
        if calls.iter().any(|call| call.completion.result.is_err()) {
            // Deliver only the first failure, whose error lists the others.
            calls = vec![first_failure(calls)];
        }
        Poll::Ready(self.0.deliver_results(calls))
    }
}

impl<R> Future for TryCallAll<R> {
    type Output = Vec<Result<R, Error>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let calls = ready!(self.0.poll(cx));
        Poll::Ready(self.0.deliver_results(calls))
    }
}

/// The calls of one function on several nodes. [`CallAll`] and [`TryCallAll`] both wrap this type.
pub(crate) struct CallBatch<R> {
    /// The peers that have not been called yet. A restart before the first poll replaces their
    /// processes.
    peers: Vec<Arc<PeerHandle>>,
    function: &'static str,
    arguments: Result<Vec<u8>, ValueError>,
    decode: fn(&[u8]) -> Result<R, CodecError>,
    timeout: Duration,
    created_in: Option<TokioTaskId>,
    sent: Vec<SentCall<R>>,
}

// The results are never pinned.
impl<R> Unpin for CallBatch<R> {}

struct SentCall<R> {
    call: Call<R>,
    completion: Option<CallCompletion<R>>,
}

impl<R: serde::Serialize + serde::de::DeserializeOwned> CallBatch<R> {
    pub(crate) fn new<F: RemoteFn<A, M, Output = R>, A, M>(
        peers: Vec<Arc<PeerHandle>>,
        args: &A,
    ) -> Self {
        let mut arguments = Vec::new();
        let encoded = F::encode(args, &mut arguments);

        Self {
            peers,
            function: type_name::<F>(),
            arguments: encoded.map(|()| arguments),
            decode: |bytes| Ok(value::decode(bytes)?),
            timeout: CALL_TIMEOUT,
            created_in: TokioTaskId::current(),
            sent: Vec::new(),
        }
    }
}

impl<R> CallBatch<R> {
    pub(crate) fn into_call_all(self) -> CallAll<R> {
        CallAll(self)
    }

    pub(crate) fn into_try_call_all(self) -> TryCallAll<R> {
        TryCallAll(self)
    }

    /// Waits until every call has ended, and returns them in the order of the peers.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Vec<EndedCall<R>>> {
        // Only the first poll finds any peers here.
        for handle in std::mem::take(&mut self.peers) {
            self.sent.push(SentCall {
                call: self.call_to(&handle),
                completion: None,
            });
        }

        for sent in self
            .sent
            .iter_mut()
            .filter(|sent| sent.completion.is_none())
        {
            if let Poll::Ready(completion) = sent.call.poll_completion(cx) {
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

    /// Creates the call to the current process of a peer, with a copy of the encoded arguments.
    fn call_to(&self, handle: &PeerHandle) -> Call<R> {
        let peer = handle.current();
        let encoded = send::encode_typed_call(&peer, self.function, &|out| {
            let arguments = self.arguments.as_ref().map_err(ValueError::clone)?;
            buffers::extend(out, arguments);
            Ok(())
        });
        Call::new(peer, CallName::new(self.function), encoded, self.decode).timeout(self.timeout)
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
            .field("function", &self.function)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

/// The failures so far are lost if the caller does not wait for the other nodes.
impl<R> Drop for CallBatch<R> {
    fn drop(&mut self) {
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
