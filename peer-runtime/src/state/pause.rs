//! Whether the test has paused a process.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Mutex;

use crate::process::client::SupervisedProcess;

#[derive(Debug, Default)]
pub(crate) struct PauseState {
    is_paused: AtomicBool,
    /// Held while the process is being paused or resumed.
    pub(crate) transition: Mutex<()>,
}

impl PauseState {
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Acquire)
    }

    pub(crate) async fn suspend(&self, process: &SupervisedProcess) -> io::Result<()> {
        // Set the flag first, so that anyone who finds the process stopped also sees that it was
        // paused.
        self.is_paused.store(true, Ordering::Release);
        if let Err(error) = process.pause().await {
            // Undo the partial pause, because some of the peer's processes may already have
            // stopped.
            self.resume(process).await?;
            return Err(error);
        }
        Ok(())
    }

    pub(crate) async fn resume(&self, process: &SupervisedProcess) -> io::Result<()> {
        process.resume().await?;
        self.is_paused.store(false, Ordering::Release);
        Ok(())
    }
}
