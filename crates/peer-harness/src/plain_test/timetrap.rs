//! The time limit that `PEER_PLAIN_TIMETRAP` gives each plain test.

use std::sync::Once;
use std::time::Duration;

use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, setting, threads};
use peer_runtime::facade::scope::Scope;

use crate::context::settings;
use crate::{exit_handler, report};

/// The shortest extension of a limit. It keeps the timer from spinning during excluded time.
const MIN_EXTENSION: Duration = Duration::from_millis(10);

/// Dropping the timetrap cancels it.
pub(super) struct PlainTimetrap {
    _task: io_thread::AbortOnDrop,
}

impl PlainTimetrap {
    /// Calls `expire` with the limit, on a new thread, when the test of `scope` has exceeded it.
    /// Returns `None` if plain tests have no limit.
    pub(super) fn start(scope: &Scope, expire: fn(&Scope, Duration)) -> Option<Self> {
        let limit = read_limit()?;
        let scope = scope.clone();
        let excluded_before = scope.excluded_time().total();

        let task = io_thread::spawn(async move {
            wait_for_limit(&scope, limit, excluded_before).await;
            if let Err(error) = threads::spawn("peer-report", move || expire(&scope, limit)) {
                let problem = format!("a test has timed out, but the run cannot be ended: {error}");
                report::print_problems(&[problem]);
                exit_handler::fail_run();
            }
        });
        Some(Self {
            _task: io_thread::AbortOnDrop(task.abort_handle()),
        })
    }
}

/// Returns the limit. An invalid value fails the run, because a typo must not lift the limit.
fn read_limit() -> Option<Duration> {
    static REFUSED: Once = Once::new();

    let scaled =
        settings::plain_timetrap().and_then(|limit| limit.map(setting::scale_limit).transpose());
    match scaled {
        Ok(limit) => limit,
        Err(error) => {
            REFUSED.call_once(|| report::print_problems(&[format!("the run fails: {error}")]));
            exit_handler::fail_run();
            None
        }
    }
}

/// Waits for `limit`, and for the time that does not count against it, such as that of builds and
/// shared functions. `credited` is the part of the scope's excluded time that precedes the test.
async fn wait_for_limit(scope: &Scope, limit: Duration, mut credited: Duration) {
    Deadline::after_unless_debugging(limit).wait().await;
    loop {
        let uncredited = scope.excluded_time().total().saturating_sub(credited);
        if uncredited.is_zero() {
            return;
        }

        let extension = uncredited.max(MIN_EXTENSION);
        credited += extension;
        Deadline::after(extension).wait().await;
    }
}
