//! Records the operations of one client.

use std::fmt::{self, Display};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use peer_base::text::truncate;
use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, Deadline};
use peer_history::{Checker, Outcome};
use peer_runtime::verdicts::observation::{ErrorConsumerGuard, PollingCode};

use super::keys;
use super::log::SharedLog;
use super::request_error::RequestError;

/// A client pauses as after an error when this many of its requests in a row were aborted. Single
/// aborts are normal.
const ABORTS_IN_A_ROW: usize = 4;
/// How many bytes of an error are recorded.
const ERROR_BYTES: usize = 300;

/// Records operations in a [`History`](super::History). This type sends no requests: it records the
/// requests that your own client code sends.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{Client, Registers};
/// # async fn put(node: &peer::Peer, key: &str, value: u64) -> std::io::Result<()> { Ok(()) }
/// async fn write(client: &Client<Registers<u64>>, nodes: &peer::Nodes) {
///     let (node, key, value) = (
///         &nodes[client.random(nodes.len())],
///         client.key(),
///         client.unique(),
///     );
///     client.write(&key, value, put(node, &key, value)).await;
/// }
/// ```
pub struct Client<C: Checker>(Arc<ClientState<C>>);

struct ClientState<C: Checker> {
    log: SharedLog<C>,
    /// The number of the history, unique in this process. It is part of each generated key.
    history: usize,
    rank: usize,
    timeout: Duration,
    /// Whether the client's operations belong to the final phase.
    is_final: bool,
    had_error: AtomicBool,
    aborts_in_a_row: AtomicUsize,
}

impl<C: Checker> Client<C> {
    pub(super) fn new(log: SharedLog<C>, history: usize, rank: usize, timeout: Duration) -> Self {
        let (had_error, aborts_in_a_row) = Default::default();
        Self(Arc::new(ClientState {
            log,
            history,
            rank,
            timeout,
            is_final: false,
            had_error,
            aborts_in_a_row,
        }))
    }

    /// Returns a client of the same rank for the final phase.
    pub(super) fn into_final(self, timeout: Duration) -> Self {
        let (log, (had_error, aborts_in_a_row)) = (Arc::clone(&self.0.log), Default::default());
        Self(Arc::new(ClientState {
            log,
            timeout,
            is_final: true,
            had_error,
            aborts_in_a_row,
            ..*self.0
        }))
    }

    /// Returns the number of this client, from 0.
    pub fn rank(&self) -> usize {
        self.0.rank
    }

    /// Returns a key, such as `k0-17`. No other history in this process uses the same keys.
    ///
    /// Most keys are among the three that all clients currently use. New keys replace those as
    /// operations succeed, which keeps the check fast. One key in 16 is an old one. After each
    /// fault of a nemesis, half of the keys are old ones, until each old key has had its turn.
    pub fn key(&self) -> String {
        let log = &mut *self.0.log.lock();
        let die = log.random(self.0.rank, keys::SIDES);
        format!(
            "k{}-{}",
            self.0.history,
            log.choices.keys.choose(log.successes, die)
        )
    }

    /// Returns a number that is unique among all clients of this history. The numbers start at 1.
    pub fn unique(&self) -> u64 {
        self.0.log.lock().choices.unique()
    }

    /// Returns a random number below `count`, to choose a node or an operation. Each rank has its
    /// own sequence, which `PEER_SEED` repeats. The report of a failed test has the seed.
    ///
    /// # Panics
    /// If `count` is 0.
    #[track_caller]
    pub fn random(&self, count: usize) -> usize {
        assert!(count > 0, "`random(0)` has no number to choose from");
        self.0.log.lock().random(self.0.rank, count)
    }

    /// Runs `request`, records it as `input` with its reply, and returns the reply.
    ///
    /// If the request fails, exceeds the history's [`timeout`](super::History::timeout) or is
    /// dropped, the outcome is *unknown*. After a failure or a time-out, the result is `None`.
    /// `request` must not send anything before it is first polled; an `async fn` meets this
    /// requirement.
    pub async fn call<E: Display>(
        &self,
        key: &str,
        input: C::Input,
        request: impl Future<Output = Result<C::Output, E>>,
    ) -> Option<C::Output> {
        self.record(key, input, request, Clone::clone).await
    }

    /// Like [`call`](Self::call), but the request can say that it was
    /// [aborted](RequestError::aborted).
    pub async fn try_call(
        &self,
        key: &str,
        input: C::Input,
        request: impl Future<Output = Result<C::Output, RequestError>>,
    ) -> Option<C::Output> {
        self.record(key, input, request, Clone::clone).await
    }

    /// Records the start of an operation. Send the request afterwards, and then record its outcome
    /// on the returned `Invocation`. This needs no `async`, so threads with blocking clients can
    /// record, too.
    pub fn invoke(&self, key: &str, input: C::Input) -> Invocation<C> {
        let mut log = self.0.log.lock();
        let _consuming = log.owner.as_ref().map(|owner| owner.consumers.begin());
        Invocation {
            index: log.begin(self.0.rank, key, input, self.0.is_final),
            client: self.clone(),
            _consuming,
        }
    }

    pub(super) async fn record<T, E: Into<RequestError>>(
        &self,
        key: &str,
        input: C::Input,
        request: impl Future<Output = Result<T, E>>,
        output: impl FnOnce(&T) -> C::Output,
    ) -> Option<T> {
        let send = async { (self.invoke(key, input), self.reply(request).await) };
        let (invocation, reply) = PollingCode::Library.run(send).await;
        match reply {
            Ok(Ok(reply)) => {
                self.0.aborts_in_a_row.store(0, Ordering::Relaxed);
                invocation.ok(output(&reply));
                return Some(reply);
            }
            Ok(Err(error)) => match error.into() {
                RequestError {
                    is_aborted: true,
                    why,
                } => {
                    let is_stuck = self.0.aborts_in_a_row.fetch_add(1, Ordering::Relaxed) + 1
                        >= ABORTS_IN_A_ROW;
                    invocation.error(Outcome::Fail, &why, is_stuck);
                }
                RequestError {
                    is_aborted: false,
                    why,
                } => invocation.unknown(why),
            },
            Err(waited) => invocation.unknown(format_args!(
                "no reply after {}",
                timeouts::format_duration(waited)
            )),
        }
        None
    }

    /// Returns the result of `request`, or else for how long it has waited.
    async fn reply<T>(&self, request: impl Future<Output = T>) -> Result<T, Duration> {
        let (mut request, timeout) = (pin!(request), self.0.timeout);
        let (mut waited, mut patience) = (Duration::ZERO, None);
        loop {
            // A patient client asks again after each time-out, because its schedule may have ended.
            let time = patience
                .as_ref()
                .map_or(timeout, |(left, _)| timeout.min(*left));
            if let Some(reply) =
                io_thread::within(Deadline::after_unless_debugging(time), &mut request).await
            {
                return Ok(reply);
            }
            drop(patience);
            waited += time;
            patience = Some(self.0.log.lock().patience_after(waited).ok_or(waited)?);
        }
    }

    /// Returns whether an operation has ended without success since the last call of this method.
    pub(super) fn take_error(&self) -> bool {
        self.0.had_error.swap(false, Ordering::Relaxed)
    }
}

impl<C: Checker> Clone for Client<C> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<C: Checker> fmt::Debug for Client<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("rank", &self.0.rank)
            .finish_non_exhaustive()
    }
}

/// An operation in progress. Dropping it leaves the operation's outcome recorded as unknown.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{History, RegisterInput, RegisterOutput, Registers};
/// # use std::io::ErrorKind;
/// # fn put(key: &str, value: u64) -> std::io::Result<()> { Ok(()) }
/// # let client = History::<Registers<u64>>::new().client(0);
/// let write = client.invoke("x", RegisterInput::Write(1));
/// match put("x", 1) {
///     Ok(()) => write.ok(RegisterOutput::Done),
///     Err(error) if error.kind() == ErrorKind::ConnectionRefused => write.fail(error),
///     Err(error) => write.unknown(error),
/// }
/// ```
#[derive(Debug)]
#[must_use = "the outcome is unknown unless `ok` or `fail` is called"]
pub struct Invocation<C: Checker> {
    client: Client<C>,
    index: usize,
    /// Records that the request's errors go to the history and not to the test. The test never sees
    /// these errors, so they do not count as the test having noticed a crash.
    _consuming: Option<ErrorConsumerGuard>,
}

impl<C: Checker> Invocation<C> {
    /// Records that the operation took effect, with this reply.
    pub fn ok(self, output: C::Output) {
        self.client
            .0
            .log
            .lock()
            .end(self.index, Outcome::Ok(output));
    }

    /// Records that the operation has not taken effect, and never will.
    pub fn fail(self, why: impl Display) {
        self.error(Outcome::Fail, &why.to_string(), true);
    }

    /// Records that the operation may have taken effect, or may do so later.
    pub fn unknown(self, why: impl Display) {
        self.error(Outcome::Unknown, &why.to_string(), true);
    }

    fn error(self, outcome: fn(String) -> Outcome<C::Output>, why: &str, needs_pause: bool) {
        let why = truncate::prefix(why.lines().next().unwrap_or_default(), ERROR_BYTES);
        self.client
            .0
            .had_error
            .fetch_or(needs_pause, Ordering::Relaxed);
        self.client
            .0
            .log
            .lock()
            .end(self.index, outcome(why.to_owned()));
    }
}
