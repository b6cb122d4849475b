//! Gives the test a turn between two steps of `run_for`.
//!
//! A test often ends a run when something happens, as in a `select!` of the run and of a wait for a
//! line. The steps are made on another thread, which would otherwise be far ahead by then. So that
//! thread asks the future of the run for a turn, and waits for the answer. The future answers only
//! after it has yielded, so the other futures of its task have been polled in between.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::line_wait::yield_now;
use super::peer::Peer;
use crate::faults::clock::RunningTest;
use crate::state::catch_up;

/// The task of the run may need more than one poll to end it, such as after a message from another
/// task of its thread.
const YIELDS_PER_TURN: usize = 3;

/// How long the run waits for a test that does not poll it. This is shorter than the time-out of a
/// wait for a line, which such a test may await meanwhile.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);

/// Counts what the peers of a run have done.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct EventCounts {
    arrived_bytes: u64,
    exits: usize,
}

/// The side of the thread that makes the steps.
pub(super) struct TurnRequester {
    peers: Vec<Peer>,
    /// The counts at the last turn.
    shown: Mutex<EventCounts>,
    /// Each request is the sender of its answer.
    requests: UnboundedSender<mpsc::Sender<()>>,
    /// The answer that has not come in time, because the test does not poll the run.
    overdue_answer: Mutex<Option<mpsc::Receiver<()>>>,
    is_run_dropped: AtomicBool,
}

/// The side of the future of the run.
pub(super) struct TurnTaker(UnboundedReceiver<mpsc::Sender<()>>);

/// Connects the two sides of a run on the clocks of `peers`.
pub(super) fn connect(peers: Vec<Peer>) -> (Arc<TurnRequester>, TurnTaker) {
    let (requests_tx, requests_rx) = unbounded_channel();
    let requester = TurnRequester {
        peers,
        shown: Mutex::default(),
        requests: requests_tx,
        overdue_answer: Mutex::new(None),
        is_run_dropped: AtomicBool::new(false),
    };
    (Arc::new(requester), TurnTaker(requests_rx))
}

impl TurnTaker {
    pub(super) async fn take_turns(mut self) -> Infallible {
        while let Some(answer) = self.0.recv().await {
            for _ in 0..YIELDS_PER_TURN {
                yield_now().await;
            }
            // The send fails if the run has ended meanwhile.
            let _ = answer.send(());
        }
        std::future::pending().await
    }
}

impl TurnRequester {
    fn count_events(&self) -> EventCounts {
        let mut counts = EventCounts::default();
        for peer in &self.peers {
            let current = peer.current();
            counts.arrived_bytes += current.link.streams.arrived_bytes();
            if current.process.is_exiting() {
                counts.exits += 1;
            }
        }
        counts
    }
}

impl RunningTest for TurnRequester {
    fn has_unseen_events(&self) -> bool {
        self.count_events() != *self.shown.lock()
    }

    fn give_turn(&self) {
        *self.shown.lock() = self.count_events();
        for peer in &self.peers {
            let current = peer.current();
            catch_up::with_output_blocking(&current);
            catch_up::with_exit_blocking(&current);
        }

        // A run that the test keeps without polling it goes on, and waits for the test only once.
        let mut overdue_answer = self.overdue_answer.lock();
        if let Some(answer) = &*overdue_answer
            && answer.try_recv().is_err()
        {
            return;
        }
        *overdue_answer = None;

        let (answer_tx, answer_rx) = mpsc::channel();
        // If the run is dropped, the send fails and drops `answer_tx`, which the wait below sees.
        let _ = self.requests.send(answer_tx);
        match answer_rx.recv_timeout(TURN_TIMEOUT) {
            Ok(()) => {}
            Err(RecvTimeoutError::Timeout) => *overdue_answer = Some(answer_rx),
            Err(RecvTimeoutError::Disconnected) => {
                self.is_run_dropped.store(true, Ordering::Relaxed);
            }
        }
    }

    fn has_dropped_run(&self) -> bool {
        self.is_run_dropped.load(Ordering::Relaxed)
    }
}
