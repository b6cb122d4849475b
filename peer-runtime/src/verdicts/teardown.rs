//! Tells the teardown of a test from the drops in its middle.
//!
//! A guard that ends its peer in `Drop` runs before the test returns, so at that moment nothing
//! says that the test is over. A series of such drops counts as the teardown if the end of the test
//! follows it closely.

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

/// The longest pause between two drops of a teardown, and between its last drop and the end of the
/// test.
pub(crate) const GAP: Duration = Duration::from_secs(1);

/// How long a series waits for a dropped peer to go down. The peer may have ignored a signal.
const LONGEST_STOP: Duration = Duration::from_secs(30);

/// The harness's record of the peers before a drop.
pub type View = Arc<dyn Any + Send + Sync>;

/// The first drop of a series that ended a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerDrop {
    pub(crate) node: Arc<str>,
    pub(crate) at: Instant,
    /// The peers that had already begun to exit, and those that outlive the test.
    pub(crate) exempt: Vec<Arc<str>>,
}

impl ServerDrop {
    /// Whether what `node` did at the time `at` may follow from this drop.
    pub(crate) fn may_explain(&self, node: &str, at: Instant) -> bool {
        at > self.at && !self.exempt.iter().any(|name| **name == *node)
    }
}

#[derive(Clone, Default)]
pub(crate) struct Series {
    pub(crate) server: Option<ServerDrop>,
    pub(crate) view: Option<View>,
}

#[derive(Default)]
pub(crate) struct Teardown(Mutex<TeardownState>);

#[derive(Default)]
struct TeardownState {
    series: Series,
    /// The peers that the series is waiting for.
    ending: Vec<String>,
    /// When the series last made progress.
    last: Option<Instant>,
    /// When the test last panicked, or converted an error to a `Failure`.
    failed_at: Option<Instant>,
    /// The view of the series with which the test returned.
    final_view: Option<View>,
}

impl Teardown {
    /// Returns the series that is going on at `now`.
    pub(crate) fn series(&self, now: Instant) -> Series {
        let state = self.0.lock();
        let pause = if state.ending.is_empty() {
            GAP
        } else {
            LONGEST_STOP
        };
        let goes_on = state.last.is_some_and(|last| now < last + pause);
        if goes_on {
            state.series.clone()
        } else {
            Series::default()
        }
    }

    /// Records a drop. `ending` is the name of its peer, if that is still running.
    pub(crate) fn add(&self, series: Series, ending: Option<&str>, now: Instant) {
        let mut state = self.0.lock();
        (state.series, state.last) = (series, Some(now));
        state.ending.extend(ending.map(str::to_owned));
    }

    pub(crate) fn peer_is_down(&self, name: &str, now: Instant) {
        let mut state = self.0.lock();
        if state.ending.extract_if(.., |ending| ending == name).count() > 0 {
            state.last = Some(now);
        }
    }

    /// Ends the series, because it was no teardown.
    pub(crate) fn take(&self, now: Instant) -> Series {
        let series = self.series(now);
        let mut state = self.0.lock();
        *state = TeardownState {
            failed_at: state.failed_at,
            final_view: state.final_view.take(),
            ..TeardownState::default()
        };
        series
    }

    /// Ends the series because the test has returned. Returns its first drop of a server.
    pub(crate) fn finish(&self, now: Instant) -> Option<ServerDrop> {
        let Series { server, view } = self.take(now);
        let mut state = self.0.lock();
        state.final_view = view.or(state.final_view.take());
        server
    }

    /// Takes the view of the series with which the test has returned, or else returns that of the
    /// series at `now`.
    pub(crate) fn take_view(&self, now: Instant) -> Option<View> {
        let returned = self.0.lock().final_view.take();
        returned.or_else(|| self.series(now).view)
    }

    pub(crate) fn test_fails(&self, now: Instant) {
        self.0.lock().failed_at = Some(now);
    }

    pub(crate) fn is_failing(&self, now: Instant) -> bool {
        self.0.lock().failed_at.is_some_and(|at| now < at + GAP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_drop(at: Instant) -> Teardown {
        let teardown = Teardown::default();
        let server = Some(ServerDrop {
            node: "leader".into(),
            at,
            exempt: Vec::new(),
        });
        teardown.add(Series { server, view: None }, Some("leader"), at);
        teardown
    }

    #[test]
    fn a_series_lasts_while_its_peer_stops_and_briefly_afterwards() {
        let (start, slow) = (Instant::now(), 10 * GAP);
        let teardown = after_drop(start);
        assert!(teardown.series(start + slow).server.is_some());
        teardown.peer_is_down("leader", start + slow);
        teardown.peer_is_down("follower", start + 2 * slow);
        assert!(teardown.series(start + slow + GAP / 2).server.is_some());
        assert!(teardown.series(start + slow + GAP).server.is_none());
    }

    #[test]
    fn a_peer_that_never_goes_down_does_not_keep_the_series_open() {
        let start = Instant::now();
        assert!(
            after_drop(start)
                .series(start + LONGEST_STOP)
                .server
                .is_none()
        );
    }

    #[test]
    fn a_series_is_taken_once() {
        let now = Instant::now();
        let teardown = after_drop(now);
        assert!(teardown.take(now).server.is_some() && teardown.take(now).server.is_none());
    }
}
