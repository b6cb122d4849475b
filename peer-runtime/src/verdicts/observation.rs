//! Records what a test has observed about a peer, such as its exit status or a failed call.
//!
//! An error counts as an observation only if it reaches the test's own code. Some errors are
//! *consumed* instead, which means that the test never sees them: a history records them, or the
//! nemesis or a cleanup receives them. `error_reaches_test` is the only place that decides whether
//! an error reaches the test or is consumed.
//!
//! An error cannot be tracked to its final receiver: a history receives it only as text, and often
//! after user code has wrapped it or another task has passed it on. So the decision depends on
//! which code is polling the failing future, and on whether a history operation or a cleanup is in
//! progress in the scope. In case of doubt, the error is no observation, and the crash fails the
//! test.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use peer_base::util::mutex::Mutex;

mod polling;

pub use polling::ErrorConsumerGuard;

/// Information about a process that the test's own code has received.
///
/// The results of these operations tell the test nothing: stopping, killing, signalling, pausing or
/// restarting a peer, and writing to its input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observation {
    /// `gone()` returned why the peer is down.
    Reason,
    /// `state()` returned why the peer is down.
    State,
    /// The test called `exit_status()` after the peer had exited.
    ExitStatus,
    /// The test read the output of the peer, or ended its input.
    Output,
    /// An operation failed because the peer is down: a remote call, a wait for a line of output, or
    /// a wait at a barrier.
    Error,
    /// The test tried to stop, kill, signal or restart the process, whether or not that request
    /// arrived in time.
    EndAttempt,
}

/// The test's observations about one peer process, each with the time of its first occurrence.
#[derive(Debug, Default)]
pub struct Observations(Mutex<Vec<(Observation, Instant)>>);

impl Observations {
    pub fn add(&self, observation: Observation) {
        let mut observations = self.0.lock();
        if !observations.iter().any(|(known, _)| *known == observation) {
            observations.push((observation, Instant::now()));
        }
    }

    /// The observations that the test made up to and including `time`.
    pub(crate) fn until(&self, time: Instant) -> Vec<Observation> {
        self.0
            .lock()
            .iter()
            .filter(|(_, observed_at)| *observed_at <= time)
            .map(|(observation, _)| *observation)
            .collect()
    }
}

/// The kind of code that is polling the current future.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PollingCode {
    /// The body of a test or of an init hook.
    Body,
    /// This library's code that records a history or runs the nemesis.
    Library,
    /// Any other task or thread. It may be working for the test body or for this crate.
    Unknown,
}

thread_local! {
    static POLLING_CODE: Cell<PollingCode> = const { Cell::new(PollingCode::Unknown) };
}

/// Counts the operations in progress that consume errors instead of passing them to the test. These
/// are the history operations and the cleanups of one scope.
#[derive(Debug, Default)]
pub struct ErrorConsumers {
    total_count: AtomicUsize,
    /// The number of operations in progress that the test body began directly, with
    /// `Client::invoke`.
    body_count: AtomicUsize,
}

/// Whether the test's own code will see an error that is returned to the current caller. Returns
/// `false` if that is uncertain.
pub(crate) fn error_reaches_test(consumers: &ErrorConsumers) -> bool {
    match POLLING_CODE.get() {
        PollingCode::Library => false,
        PollingCode::Body => consumers.body_count.load(Ordering::Acquire) == 0,
        PollingCode::Unknown => consumers.total_count.load(Ordering::Acquire) == 0,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use peer_base::util::threads::block_on;

    /// Whether an error reaches the test's own code, for each of three receivers of the error: the
    /// test body, a history, and a spawned task.
    fn reaches(consumers: &ErrorConsumers) -> [bool; 3] {
        [
            PollingCode::Body,
            PollingCode::Library,
            PollingCode::Unknown,
        ]
        .map(|code| block_on(code.run(async { error_reaches_test(consumers) })))
    }

    #[test]
    fn an_open_operation_consumes_the_errors_of_the_code_that_may_work_for_it() {
        let consumers = Arc::<ErrorConsumers>::default();
        assert_eq!(reaches(&consumers), [true, false, true]);

        let in_background = block_on(PollingCode::Library.run(async { consumers.begin() }));
        assert_eq!(reaches(&consumers), [true, false, false]);
        drop(in_background);

        let by_hand = block_on(PollingCode::Body.run(async { consumers.begin() }));
        assert_eq!(reaches(&consumers), [false; 3]);
        drop(by_hand);
        assert_eq!(reaches(&consumers), [true, false, true]);
    }

    #[test]
    fn a_later_observation_does_not_count_for_an_earlier_time() {
        let observations = Observations::default();
        let before = Instant::now() - std::time::Duration::from_nanos(1);
        observations.add(Observation::Reason);
        assert_eq!(observations.until(before), []);
        assert_eq!(observations.until(Instant::now()), [Observation::Reason]);
    }
}
