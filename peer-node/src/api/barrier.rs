//! The future that waits at a barrier. The scope that the nodes belong to, such as a test,
//! determines the participants.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use peer_base::text::truncate;
use peer_base::util::threads;
use peer_base::util::timeouts::BARRIER_TIMEOUT;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::diag::error::{BarrierBreakCause, DetailedKind, Error};

/// The maximum length of a barrier name, in bytes. A name of this length fits in one protocol
/// frame, whatever the frame size limit is.
const MAX_NAME_BYTES: usize = 256;

/// Which participants must arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BarrierMembers {
    /// All nodes, and the origin if it takes part.
    All,
    /// All nodes, without the origin.
    Nodes,
    /// This number of arrivals, from any participants.
    Count(u32),
}

/// A participant, as the scope identifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BarrierParticipant {
    /// The process that owns the scope. It calls [`BarrierGate::arrive`] directly, not through a
    /// control connection.
    Origin,
    /// The node that has this peer name.
    Node(Arc<str>),
}

impl BarrierParticipant {
    pub fn is_node(&self, node: &str) -> bool {
        matches!(self, Self::Node(name) if **name == *node)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BarrierOutcome {
    Passed,
    Broken(BrokenBarrier),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokenBarrier {
    pub cause: BarrierBreakCause,
    pub text: String,
    pub hint: Option<String>,
    /// The name of the node that went down, if that broke the barrier. `output` holds its last
    /// output.
    pub node: Option<String>,
    pub output: String,
}

impl BrokenBarrier {
    pub fn new(cause: BarrierBreakCause, text: impl Into<String>) -> Self {
        Self {
            cause,
            text: text.into(),
            hint: None,
            node: None,
            output: String::new(),
        }
    }

    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Self {
            hint: Some(hint.into()),
            ..self
        }
    }

    fn into_error(self, barrier_name: &str) -> Error {
        let kind = DetailedKind::Barrier(self.cause);
        let mut error =
            Error::new(kind, operation_name(barrier_name), self.text).output(self.output);

        if let Some(hint) = self.hint {
            error = error.hint(hint);
        }
        if let Some(node) = self.node {
            error = error.on(node);
        }
        error
    }
}

/// A callback that receives the outcome of a barrier wait.
pub type BarrierCallback = Box<dyn FnOnce(BarrierOutcome) + Send>;

pub struct BarrierArrival {
    /// Identifies the arrival. The id is unique within the arriving process.
    pub id: u64,
    pub name: String,
    pub members: BarrierMembers,
    pub timeout: Duration,
    pub on_outcome: BarrierCallback,
}

/// Takes the arrivals at barriers. In an origin, the gate belongs to the scope. In a node, it
/// forwards the arrivals to the origin, and ignores the argument `participant`.
pub trait BarrierGate: Send + Sync {
    /// Registers an arrival. The callback `arrival.on_outcome` receives the outcome.
    fn arrive(&self, participant: BarrierParticipant, arrival: BarrierArrival);

    /// Cancels the arrival `id`, because its participant has stopped waiting.
    fn withdraw(&self, participant: &BarrierParticipant, id: u64);
}

/// A `'static` future that waits at a barrier. The caller arrives at the barrier when the future is
/// first polled.
///
/// [`peer::barrier`](crate::barrier) and `Peer::barrier` create this future. It waits up to 30 s,
/// unless [`timeout`](Self::timeout) sets another limit. Dropping the future withdraws the arrival.
///
/// The wait ends when all participants have arrived. The barrier can then be used again.
/// Participants are the origin and all nodes of the scope that are running or booting. So the
/// barrier also waits for a node that starts while others wait. [`parties`](Self::parties) and
/// [`among_nodes`](Self::among_nodes) change who takes part. All participants must use the same
/// setting, and each counts once.
///
/// # Errors
/// Every error has the kind `ErrorKind::Barrier`. All waiting participants get the same error at
/// once, and the barrier name can then be used again. The wait fails if:
/// - a participant goes down (`down_reason`), even by `Peer::stop` or `Peer::restart`;
/// - one participant times out (`is_timeout`). The error lists who has arrived, who is missing, and
///   what the missing participants are doing;
/// - the participants disagree on who takes part. The error shows the setting of each;
/// - the scope ends (`is_noconnection`).
///
/// An arrival fails without affecting the others if the caller already waits at this barrier, if
/// there is no other participant, or if the caller is not a participant.
///
/// ```
/// # use std::time::Duration;
/// use peer::prelude::*;
/// #[remote]
/// async fn load(rows: u32) -> Result<(), String> {
///     // .. loads, and then
///     peer::barrier("loaded")
///         .await
///         .map_err(|error| error.to_string())
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peers = [ct_peer!().await?, ct_peer!().await?];
/// let calls = peers
///     .each_ref()
///     .map(|peer| tokio::spawn(peer.call(load, (1_000,))));
/// let loaded: peer::Barrier = peer::barrier("loaded");
/// loaded.timeout(Duration::from_secs(10)).await?; // both have loaded
/// for call in calls {
///     assert_eq!(call.await??, Ok(()));
/// }
/// # for peer in peers { peer.stop().await?; } Ok(()) }
/// ```
#[must_use = "a barrier does nothing until it is awaited"]
pub struct Barrier {
    name: String,
    members: BarrierMembers,
    timeout: Duration,
    state: BarrierWaitState,
}

enum BarrierWaitState {
    /// The barrier cannot be used. The first poll returns this error.
    Failed(Error),
    NotArrived(Arc<dyn BarrierGate>),
    Waiting {
        gate: Arc<dyn BarrierGate>,
        id: u64,
        outcome_rx: oneshot::Receiver<BarrierOutcome>,
    },
    Done,
}

impl Barrier {
    /// Creates the future. If `gate` is an error or `name` is invalid, its first poll fails.
    #[doc(hidden)]
    pub fn new(name: &str, gate: Result<Arc<dyn BarrierGate>, Error>) -> Self {
        let state = match (gate, check_name(name)) {
            (Ok(gate), Ok(())) => BarrierWaitState::NotArrived(gate),
            (Err(error), _) | (Ok(_), Err(error)) => BarrierWaitState::Failed(error),
        };

        Self {
            name: name.to_owned(),
            members: BarrierMembers::All,
            timeout: BARRIER_TIMEOUT,
            state,
        }
    }

    /// Sets the time limit, measured from the arrival. It can be [`UNLIMITED`](crate::UNLIMITED).
    /// As soon as one participant times out, the wait fails for all participants.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Makes the barrier open after `parties` arrivals. The arrivals may come from a subset of the
    /// nodes, or from several tasks in one node. A node that goes down breaks the barrier only if
    /// it had already arrived.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// async fn elected() -> Result<(), String> {
    ///     peer::barrier("elected")
    ///         .parties(2)
    ///         .await
    ///         .map_err(|error| error.to_string())
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let [leader, _other] = [ct_peer!().await?, ct_peer!().await?];
    /// leader.cast(elected, ());
    /// peer::barrier("elected").parties(2).await?; // the leader and this process
    /// # leader.stop().await?; _other.stop().await?; Ok(()) }
    /// ```
    pub fn parties(mut self, parties: usize) -> Self {
        // Saturating is harmless, because there cannot be more than `u32::MAX` participants.
        self.members = BarrierMembers::Count(u32::try_from(parties).unwrap_or(u32::MAX));
        if parties == 0 {
            self.state = BarrierWaitState::Failed(Error::new(
                DetailedKind::BadOption,
                operation_name(&self.name),
                "`.parties(0)`: no participant would ever arrive",
            ));
        }
        self
    }

    /// Makes the barrier open when all nodes have arrived, without waiting for the origin. This is
    /// the default in a group, where several tests may share the nodes.
    pub fn among_nodes(mut self) -> Self {
        self.members = BarrierMembers::Nodes;
        self
    }

    /// Arrives at the barrier, and blocks the calling thread until the wait ends. Use this method
    /// in functions that are not `async`. In a test, it would block the test's runtime.
    ///
    /// # Errors
    /// The same as when the barrier is awaited.
    pub fn wait(self) -> Result<(), Error> {
        threads::block_on(self)
    }

    /// Registers the arrival with the gate, and changes the state to `Waiting`. After an error, the
    /// state is `Done`.
    fn arrive(&mut self) -> Result<(), Error> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);

        let gate = match std::mem::replace(&mut self.state, BarrierWaitState::Done) {
            BarrierWaitState::NotArrived(gate) => gate,
            BarrierWaitState::Failed(error) => return Err(error),
            BarrierWaitState::Waiting { .. } | BarrierWaitState::Done => {
                let problem = "it was polled after completion";
                return Err(Error::new(
                    DetailedKind::Io,
                    operation_name(&self.name),
                    problem,
                ));
            }
        };

        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let (outcome_tx, outcome_rx) = oneshot::channel();
        let arrival = BarrierArrival {
            id,
            name: self.name.clone(),
            members: self.members,
            timeout: self.timeout,
            on_outcome: Box::new(move |outcome| {
                // Sending fails only if the `Barrier` future was dropped.
                let _ = outcome_tx.send(outcome);
            }),
        };
        // `Origin` is also harmless in a node, whose gate ignores the participant.
        gate.arrive(BarrierParticipant::Origin, arrival);

        self.state = BarrierWaitState::Waiting {
            gate,
            id,
            outcome_rx,
        };
        Ok(())
    }

    /// Converts the outcome of the wait to its result. `None` means that the gate has dropped the
    /// arrival without an answer.
    fn to_result(&self, outcome: Option<BarrierOutcome>) -> Result<(), Error> {
        let broken = match outcome {
            Some(BarrierOutcome::Passed) => return Ok(()),
            Some(BarrierOutcome::Broken(broken)) => broken,
            None => BrokenBarrier::new(BarrierBreakCause::Ended, "its scope has ended"),
        };
        Err(broken.into_error(&self.name))
    }
}

/// Names the wait at the barrier `name` in an error message.
fn operation_name(name: &str) -> String {
    format!("barrier `{name}`")
}

/// Checks the name of a barrier.
pub fn check_name(name: &str) -> Result<(), Error> {
    let problem = match name.len() {
        0 => "a barrier needs a name",
        length if length > MAX_NAME_BYTES => "the name of a barrier must not exceed 256 bytes",
        _ => return Ok(()),
    };

    let operation = operation_name(truncate::prefix(name, MAX_NAME_BYTES));
    Err(Error::new(DetailedKind::BadOption, operation, problem))
}

impl Future for Barrier {
    type Output = Result<(), Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let received = loop {
            match &mut self.state {
                BarrierWaitState::Waiting { outcome_rx, .. } => {
                    break ready!(Pin::new(outcome_rx).poll(cx));
                }
                // `arrive` changes `NotArrived` to `Waiting`, and fails in the other two states.
                BarrierWaitState::NotArrived(_)
                | BarrierWaitState::Failed(_)
                | BarrierWaitState::Done => self.arrive()?,
            }
        };

        self.state = BarrierWaitState::Done;
        Poll::Ready(self.to_result(received.ok()))
    }
}

impl Drop for Barrier {
    fn drop(&mut self) {
        if let BarrierWaitState::Waiting { gate, id, .. } = &self.state {
            // As in `arrive`, the gate of a node ignores the participant.
            gate.withdraw(&BarrierParticipant::Origin, *id);
        }
    }
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Barrier")
            .field("name", &self.name)
            .field("members", &self.members)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
