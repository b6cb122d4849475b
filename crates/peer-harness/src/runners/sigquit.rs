//! On SIGQUIT, prints the stacks of the nodes of all running tests. The run continues afterwards.

use std::sync::Once;

use peer_base::util::{io_thread, threads};
use tokio::signal::unix::{SignalKind, signal};

use crate::report;

/// Installs the SIGQUIT handler. Without the handler, the signal terminates the process.
pub(crate) fn install_handler() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let _entered = io_thread::handle().enter();
        let Ok(mut quit) = signal(SignalKind::quit()) else {
            return;
        };

        io_thread::spawn(async move {
            while quit.recv().await.is_some() {
                // Capturing stacks is slow, so do it off the I/O thread. If no thread can be
                // started, nothing is printed.
                let _ = threads::spawn("peer-stacks", report::print_running);
            }
        });
    });
}
