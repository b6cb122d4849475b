//! What each reporter receives.

use std::time::Duration;

use peer_report::render::result::RenderedReport;

use crate::event::{RunEvent, RunningAttempt};
use crate::report::notes::AttemptActivity;

/// An event of the run, or a message that the reporter thread derived from events.
pub(super) enum ReporterMessage<'a> {
    /// An event that is passed to the reporters unchanged.
    Event(&'a RunEvent),
    /// The result of a test or a hook. `done` tests of the run have a result by now.
    Result {
        result: &'a RenderedReport<'a>,
        done: usize,
    },
    /// A test or a hook has been running for a long time.
    StillRunning {
        running: &'a RunningAttempt,
        time: Duration,
        activity: AttemptActivity,
    },
    /// A test called `exit`. The text names the test, and says how many tests have no result.
    Exit(&'a str),
}
