//! Shows on SIGQUIT where the nodes of all running tests are. The run goes on.

use std::sync::Once;

use tokio::signal::unix::{SignalKind, signal};

use super::report;
use crate::util::io_thread;
use crate::util::threads;

/// Watches the signal from now on. Without it, the signal ends the process.
pub(super) fn watch() {
    static WATCHED: Once = Once::new();
    WATCHED.call_once(|| {
        let _entered = io_thread::handle().enter();
        let Ok(mut quit) = signal(SignalKind::quit()) else { return };
        io_thread::spawn(async move {
            while quit.recv().await.is_some() {
                // This is slow, and must not block the I/O thread. Without a thread, there is no report.
                let _ = threads::spawn("peer-stacks", report::print_running);
            }
        });
    });
}
