//! Records what a test has observed about a peer, and distinguishes errors that reach the test from errors that this
//! crate consumes.
//!
//! An error that a history records, or that the nemesis or a cleanup receives, never reaches the assertions of the test.
//! So it is not an observation. [`is_for_test`] is the only place that decides this.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use peer_base::util::mutex::Mutex;

use crate::api::verdict::Observation;

/// The test's observations about one peer process, each with the time of its first occurrence.
#[derive(Debug, Default)]
pub(crate) struct Observations(Mutex<Vec<(Observation, Instant)>>);

impl Observations {
    pub(crate) fn add(&self, observation: Observation) {
        let mut all = self.0.lock();
        if !all.iter().any(|(known, _)| *known == observation) {
            all.push((observation, Instant::now()));
        }
    }

    /// The observations that the test made up to and including `time`.
    pub(crate) fn until(&self, time: Instant) -> Vec<Observation> {
        self.0.lock().iter().filter(|(_, at)| *at <= time).map(|(observation, _)| *observation).collect()
    }
}

/// The kind of code that is polling the current future.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Poller {
    /// The body of a test or of an init hook.
    Body,
    /// A history or the nemesis.
    Library,
    /// Any other task or thread. It may be working for the test body or for this crate.
    Unknown,
}

thread_local! {
    static POLLER: Cell<Poller> = const { Cell::new(Poller::Unknown) };
}

/// Restores the previous poller, also after a panic.
struct Polling(Poller);

impl Drop for Polling {
    fn drop(&mut self) {
        POLLER.set(self.0);
    }
}

impl Poller {
    /// Runs `future`, and records `self` as the thread's current poller during each poll.
    pub(crate) async fn runs<F: Future>(self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let _polling = Polling(POLLER.replace(self));
            future.as_mut().poll(cx)
        })
        .await
    }
}

/// Counts the history operations and cleanups of one scope that are in progress.
#[derive(Debug, Default)]
pub(crate) struct Consumers {
    all: AtomicUsize,
    /// The number of operations in progress that the test body began directly, with `Client::invoke`.
    of_body: AtomicUsize,
}

/// A guard that counts an error-consuming operation as in progress until the guard is dropped.
#[derive(Debug)]
pub(crate) struct Consuming {
    consumers: Arc<Consumers>,
    of_body: usize,
}

impl Consumers {
    pub(crate) fn begin(self: &Arc<Self>) -> Consuming {
        let of_body = usize::from(POLLER.get() == Poller::Body);
        self.all.fetch_add(1, Ordering::AcqRel);
        self.of_body.fetch_add(of_body, Ordering::AcqRel);
        Consuming { consumers: Arc::clone(self), of_body }
    }
}

impl Drop for Consuming {
    fn drop(&mut self) {
        self.consumers.all.fetch_sub(1, Ordering::AcqRel);
        self.consumers.of_body.fetch_sub(self.of_body, Ordering::AcqRel);
    }
}

/// Whether an error that the calling code receives now will reach the test. Returns `false` if that is uncertain.
pub(crate) fn is_for_test(consumers: &Consumers) -> bool {
    match POLLER.get() {
        Poller::Library => false,
        Poller::Body => consumers.of_body.load(Ordering::Acquire) == 0,
        Poller::Unknown => consumers.all.load(Ordering::Acquire) == 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peer_base::util::threads::block_on;

    /// Whether an error reaches the test if it is received by the test body, by a history, and by a spawned task, in
    /// that order.
    fn reaches(consumers: &Consumers) -> [bool; 3] {
        [Poller::Body, Poller::Library, Poller::Unknown].map(|by| block_on(by.runs(async { is_for_test(consumers) })))
    }

    #[test]
    fn an_open_operation_consumes_the_errors_of_the_code_that_may_work_for_it() {
        let consumers = Arc::<Consumers>::default();
        assert_eq!(reaches(&consumers), [true, false, true]);
        let in_background = block_on(Poller::Library.runs(async { consumers.begin() }));
        assert_eq!(reaches(&consumers), [true, false, false]);
        drop(in_background);
        let by_hand = block_on(Poller::Body.runs(async { consumers.begin() }));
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
