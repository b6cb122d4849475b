//! Says where a slow step of a test's set-up waits.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::timeouts::format_duration;
use peer_inspect::OwnThread;

use crate::report;
use crate::slow_watch::SlowWatch;

/// How long a step runs before the first note.
const PATIENCE: Duration = Duration::from_secs(10);

/// Calls `step`, and prints notes while it takes long. Use it for blocking set-up that no short
/// time limit covers, such as a migration.
///
/// Needs the feature `test`.
///
/// The first note comes after 10 s, which `PEER_TIMETRAP_FACTOR` multiplies, and another each time
/// that this has doubled. A note names `subject`, says where the calling thread waits, and has the
/// lines from `describe`, which runs on another thread. No runner hides it, and it fails no test.
///
/// ```
/// let describe = || vec!["the importer logs to import.log".to_owned()];
/// let rows = peer::watch_slow_step("the import", describe, || 42);
/// assert_eq!(rows, 42);
/// ```
pub fn watch_slow_step<T>(
    subject: &str,
    describe: impl Fn() -> Vec<String> + Send + Sync + 'static,
    step: impl FnOnce() -> T,
) -> T {
    let subject = subject.to_owned();
    let thread = OwnThread::current();
    let running = Arc::new(());
    let step_alive = Arc::downgrade(&running);

    let _watch = SlowWatch::start(PATIENCE, move |age| {
        let age = format_duration(age);
        let mut lines = vec![format!("{subject} is still running after {age}")];
        if let Some(trace) = thread.trace_wait() {
            lines.push(format!("it waits {}", trace.format_with_callers()));
        }
        lines.extend(describe());

        if step_alive.strong_count() > 0 {
            report::print_wait(&lines.join("\n"));
        }
        ControlFlow::Continue(())
    });
    step()
}
