//! What each reporter receives.

use std::time::Duration;

use peer_report::render::result::Rendered;

use crate::event::{Event, Running};
use crate::report::notes::Activity;

/// An event of the run, or a message that the reporter thread derived from events.
pub(super) enum Message<'a> {
    /// An event that is passed to the reporters unchanged.
    Event(&'a Event),
    /// The result of a test or a hook. `done` tests of the run have a result by now.
    Result {
        result: &'a Rendered<'a>,
        done: usize,
    },
    /// A test or a hook has been running for a long time.
    Running {
        running: &'a Running,
        time: Duration,
        activity: Activity,
    },
    /// A test called `exit`. The text names the test, and says how many tests have no result.
    Exit(&'a str),
}
