//! The faults that a test causes: it kills, pauses or signals the process of a peer.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use tokio::sync::{Mutex, watch};

use crate::api::options::Signal;
use crate::diag::reason::Reason;
use crate::process::client::Process;
use crate::util::io_thread;

/// The reason of an end by [`Peer::kill`](crate::Peer::kill).
pub(super) const KILLED: Reason = Reason::Killed(9);

#[derive(Debug)]
pub(super) struct Faults {
    kill: watch::Sender<bool>,
    paused: AtomicBool,
    /// The signals that were sent, a bit for each.
    sent: AtomicU32,
    /// Held while the process is being paused or resumed.
    pub(super) turn: Mutex<()>,
}

impl Default for Faults {
    fn default() -> Self {
        let (paused, sent, turn) = Default::default();
        Self { kill: watch::channel(false).0, paused, sent, turn }
    }
}

impl Faults {
    pub(super) fn kill(&self) {
        self.kill.send_replace(true);
    }

    /// Whether [`kill`](Self::kill) was called.
    pub(super) fn kills(&self) -> bool {
        *self.kill.borrow()
    }

    /// Whether `reason` is the result of that kill. The connection may close before the process has ended.
    pub(super) fn killed_for(&self, reason: &Reason) -> bool {
        self.kills() && matches!(reason, &KILLED | Reason::ConnectionClosed)
    }

    pub(super) fn signal(&self, signal: Signal) {
        self.sent.fetch_or(bit(signal.native().as_raw()), Ordering::AcqRel);
    }

    /// Whether the test caused `reason`, by that kill or by a signal.
    pub(super) fn explain(&self, reason: &Reason) -> bool {
        let sent = self.sent.load(Ordering::Acquire);
        self.killed_for(reason)
            || match reason {
                Reason::Killed(signal) => sent & bit(*signal) != 0,
                // The process caught a signal that asks it to end. In the next case a shell reports a signal by its
                // status.
                Reason::Exited(0) => [Signal::Int, Signal::Quit, Signal::Term]
                    .iter()
                    .any(|signal| sent & bit(signal.native().as_raw()) != 0),
                Reason::Exited(status) => sent & bit(status - 128) != 0,
                _ => false,
            }
    }

    pub(super) async fn killed(&self) {
        // Fails only if the sender is dropped, which is in `self`.
        io_thread::is_set(&mut self.kill.subscribe()).await;
    }

    pub(super) fn is_paused(&self) -> bool {
        self.paused.load(Ordering::Acquire)
    }

    pub(super) async fn pause(&self, process: &Process) -> io::Result<()> {
        // Set first, so that a caller that finds the process stopped also finds the cause.
        self.paused.store(true, Ordering::Release);
        if let Err(error) = process.pause().await {
            // Some of its processes may have stopped.
            self.resume(process).await?;
            return Err(error);
        }
        Ok(())
    }

    pub(super) async fn resume(&self, process: &Process) -> io::Result<()> {
        process.resume().await?;
        self.paused.store(false, Ordering::Release);
        Ok(())
    }
}

/// Returns 0 for a number that is not a signal.
fn bit(signal: i32) -> u32 {
    u32::try_from(signal).ok().and_then(|signal| 1_u32.checked_shl(signal)).unwrap_or(0)
}
