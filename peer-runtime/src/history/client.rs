//! Records the operations of one client.

use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use peer_base::util::{io_thread, truncate};
use peer_history::Checker;
use peer_history::Outcome;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::log::SharedLog;
use crate::api::observation::{Consuming, Poller};

/// How many keys are in use at once.
const KEYS: usize = 3;
/// After this many successful operations, a new key replaces the oldest key. Failed operations do not count, so the
/// keys do not change during an outage, and clients read the same keys again afterwards.
const SUCCESSES_PER_KEY: usize = 60;
/// How many bytes of an error are recorded.
const ERROR_BYTES: usize = 300;

/// Records operations in a [`History`](super::History). This type sends no requests: it records the requests that your
/// own client code sends.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{Client, Registers};
/// # async fn put(node: &peer::Peer, key: &str, value: u64) -> std::io::Result<()> { Ok(()) }
/// async fn write(client: &Client<Registers<u64>>, nodes: &peer::Nodes) {
///     let (node, key, value) = (&nodes[client.random(nodes.len())], client.key(), client.unique());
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
    random: Mutex<Xoshiro256PlusPlus>,
    had_error: AtomicBool,
}

impl<C: Checker> Client<C> {
    pub(super) fn new(log: SharedLog<C>, history: usize, rank: usize, timeout: Duration) -> Self {
        let seed = (log.lock().operations.len() as u64) << 32 ^ rank as u64;
        let random = Mutex::new(Xoshiro256PlusPlus::seed_from_u64(seed));
        Self(Arc::new(ClientState { log, history, rank, timeout, random, had_error: AtomicBool::new(false) }))
    }

    /// Returns the number of this client, from 0.
    pub fn rank(&self) -> usize {
        self.0.rank
    }

    /// Returns one of the three keys that all clients currently use, such as `k0-17`. New keys replace the old ones as
    /// operations succeed, which keeps the check fast. No other history in this process uses the same keys.
    pub fn key(&self) -> String {
        let oldest = self.0.log.lock().successes / SUCCESSES_PER_KEY;
        format!("k{}-{}", self.0.history, oldest + self.random(KEYS))
    }

    /// Returns a number that is unique among all clients of this history. The numbers start at 1.
    pub fn unique(&self) -> u64 {
        let mut log = self.0.log.lock();
        log.last_unique += 1;
        log.last_unique
    }

    /// Returns a random number below `count`, to choose a node or an operation.
    ///
    /// # Panics
    /// If `count` is 0.
    pub fn random(&self, count: usize) -> usize {
        self.0.random.lock().random_range(0..count)
    }

    /// Runs `request`, records it as `input` with its reply, and returns the reply.
    ///
    /// If the request fails or exceeds the history's [`timeout`](super::History::timeout), the outcome is *unknown* and
    /// the result is `None`. `request` must not send anything before it is first polled; an `async fn` meets this
    /// requirement.
    pub async fn call<E: Display>(
        &self,
        key: &str,
        input: C::Input,
        request: impl Future<Output = Result<C::Output, E>>,
    ) -> Option<C::Output> {
        self.record(key, input, request, Clone::clone).await
    }

    /// Records the start of an operation. Send the request afterwards, and then record its outcome on the returned
    /// `Invocation`.
    pub fn invoke(&self, key: &str, input: C::Input) -> Invocation<C> {
        let mut log = self.0.log.lock();
        let _consuming = log.owner.as_ref().map(|owner| owner.consumers.begin());
        Invocation { index: log.begin(self.0.rank, key, input), client: self.clone(), _consuming }
    }

    pub(super) async fn record<T, E: Display>(
        &self,
        key: &str,
        input: C::Input,
        request: impl Future<Output = Result<T, E>>,
        output: impl FnOnce(&T) -> C::Output,
    ) -> Option<T> {
        let send =
            async { (self.invoke(key, input), io_thread::within(Deadline::of_user(self.0.timeout), request).await) };
        let (invocation, reply) = Poller::Library.runs(send).await;
        match reply {
            Some(Ok(reply)) => {
                invocation.ok(output(&reply));
                return Some(reply);
            }
            Some(Err(error)) => invocation.unknown(error),
            None => invocation.unknown(format_args!("no reply after {}", timeouts::display(self.0.timeout))),
        }
        None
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
        f.debug_struct("Client").field("rank", &self.0.rank).finish_non_exhaustive()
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
    /// Records that the request's errors go to the history and not to the test. The test never sees these errors, so
    /// they do not count as the test having noticed a crash.
    _consuming: Option<Consuming>,
}

impl<C: Checker> Invocation<C> {
    /// Records that the operation took effect, with this reply.
    pub fn ok(self, output: C::Output) {
        self.client.0.log.lock().end(self.index, Outcome::Ok(output));
    }

    /// Records that the operation has not taken effect, and never will.
    pub fn fail(self, why: impl Display) {
        self.error(Outcome::Fail, &why.to_string());
    }

    /// Records that the operation may have taken effect, or may do so later.
    pub fn unknown(self, why: impl Display) {
        self.error(Outcome::Unknown, &why.to_string());
    }

    fn error(self, outcome: fn(String) -> Outcome<C::Output>, why: &str) {
        let why = truncate::start(why.lines().next().unwrap_or_default(), ERROR_BYTES);
        self.client.0.had_error.store(true, Ordering::Relaxed);
        self.client.0.log.lock().end(self.index, outcome(why.to_owned()));
    }
}
