//! Records what a test has observed of a peer, and tells the test's errors from those that this crate consumes.
//!
//! An error that a history records, or that the nemesis or a cleanup receives, never reaches the assertions of the test.
//! So it is not an observation. [`is_for_test`] is the only place that decides this.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::api::verdict::Observation;
use crate::util::mutex::Mutex;

/// The observations of one process, each with the time of its first occurrence.
#[derive(Debug, Default)]
pub(crate) struct Observations(Mutex<Vec<(Observation, Instant)>>);

impl Observations {
    pub(crate) fn add(&self, observation: Observation) {
        let mut all = self.0.lock();
        if !all.iter().any(|(known, _)| *known == observation) {
            all.push((observation, Instant::now()));
        }
    }

    /// Those that the test had made at this time.
    pub(crate) fn until(&self, time: Instant) -> Vec<Observation> {
        self.0.lock().iter().filter(|(_, at)| *at <= time).map(|(observation, _)| *observation).collect()
    }
}

/// The code that polls a future.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Poller {
    /// The body of a test or of an init hook.
    Body,
    /// A history or the nemesis.
    Library,
    /// Any other task or thread. It may work for either.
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
    /// Runs `future` as this poller.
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
    /// Those that the body began itself, by `Client::invoke`.
    of_body: AtomicUsize,
}

/// An operation that consumes errors, until this is dropped.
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

/// Whether an error that the calling code receives now reaches the test. In doubt it does not.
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
    use crate::util::threads::block_on;

    /// Whether an error reaches the test from the body, from a history and from a spawned task.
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
