//! Looks at work that takes long, and that no time limit ends soon.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, threads};
use tokio::sync::oneshot;

use crate::context::settings::RunSettings;
use crate::run;

/// Takes the age of the work, and says whether to look at it again. It may block.
type Inspect = dyn Fn(Duration) -> ControlFlow<()> + Send + Sync;

/// Dropping the watch cancels the inspections that have not begun.
pub(crate) struct SlowWatch {
    _task: io_thread::AbortOnDrop,
}

impl SlowWatch {
    /// Calls `inspect` after `patience`, which `PEER_TIMETRAP_FACTOR` multiplies, and again each
    /// time that the age of the watch has doubled.
    pub(crate) fn start(
        patience: Duration,
        inspect: impl Fn(Duration) -> ControlFlow<()> + Send + Sync + 'static,
    ) -> Self {
        let factor = RunSettings::default()
            .or_environment()
            .ok()
            .and_then(|settings| settings.timetrap_factor);
        let patience = run::scale_time_limit(patience, factor.unwrap_or(1.0));

        let task = io_thread::spawn(inspect_repeatedly(patience, Arc::new(inspect)));
        Self {
            _task: io_thread::AbortOnDrop(task.abort_handle()),
        }
    }
}

async fn inspect_repeatedly(patience: Duration, inspect: Arc<Inspect>) {
    let mut age = patience;
    let mut pause = patience;
    loop {
        Deadline::after_unless_debugging(pause).wait().await;

        let inspect = Arc::clone(&inspect);
        // The inspection blocks, so it must not run on the I/O thread.
        let (result_tx, result_rx) = oneshot::channel();
        // If the thread cannot be started, nothing is printed.
        let _ = threads::spawn("peer-report", move || {
            // The send fails if the work has ended.
            let _ = result_tx.send(inspect(age));
        });
        if result_rx.await == Ok(ControlFlow::Break(())) {
            return;
        }

        pause = age;
        age = age.saturating_mul(2);
    }
}
