//! Acts on one node for all faults that hit it, one fault at a time.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::Error;
use peer_runtime::control::peer::Peer;
use peer_runtime::control::restart::{restart_process, run_after_restart};
use tokio::sync::{Mutex, MutexGuard, watch};

use super::holds::{Hold, Holds, Remedy};

/// The pause before an `each` function runs again.
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(100);

pub(crate) struct Member {
    pub(crate) node: Peer,
    pub(crate) rank: u64,
    recovery: Duration,
    /// Locked while a fault changes the node. A restart unlocks it once the new process exists,
    /// because a boot may last until other faults end.
    holds: Mutex<Holds>,
    /// Locked during each restart by the nemesis.
    restart: Mutex<()>,
    /// Whether a fault has killed the process of that restart.
    is_restart_cut_short: watch::Sender<bool>,
}

/// The exclusive right to inject a fault into a node.
pub(crate) struct NodeGuard<'a> {
    member: &'a Member,
    holds: MutexGuard<'a, Holds>,
}

/// A failure to heal a node.
pub(crate) struct NotHealed {
    /// The steps whose effect remains.
    pub(crate) steps: Vec<usize>,
    pub(crate) error: Error,
}

impl Member {
    pub(crate) fn new(node: Peer, rank: u64, recovery: Duration) -> Self {
        Self {
            node,
            rank,
            recovery,
            holds: Mutex::default(),
            restart: Mutex::default(),
            is_restart_cut_short: watch::channel(false).0,
        }
    }

    pub(crate) fn is_down(&self) -> bool {
        self.node.handle.current().lifecycle.is_down()
    }

    /// Returns `None` if the node is down for another reason than a fault.
    pub(crate) async fn turn(&self) -> Option<NodeGuard<'_>> {
        let holds = self.holds.lock().await;
        holds.accepts_faults(self.is_down()).then_some(NodeGuard {
            member: self,
            holds,
        })
    }

    /// Keeps the node down until `step` releases it, if it is down or goes down.
    pub(super) async fn let_leave(&self, step: usize) {
        self.holds.lock().await.add(step, Hold::MayLeave);
    }

    /// Ends the hold of `step`, and undoes what no other fault still requires.
    pub(super) async fn release(&self, step: usize) -> Result<(), NotHealed> {
        let mut holds = self.holds.lock().await;
        let (steps, healed) = match holds.release(step, self.is_down()) {
            Remedy::Nothing => return Ok(()),
            Remedy::Resume => (vec![step], self.node.resume().await),
            Remedy::DelaySyncs(Some(delay)) => {
                (vec![step], self.node.disk().delay_syncs(delay).await)
            }
            Remedy::DelaySyncs(None) => (vec![step], self.node.disk().heal_io().await),
            Remedy::Restart(steps) => (steps, self.restart(holds).await),
        };
        unless_down(healed)
            .map(drop)
            .map_err(|error| NotHealed { steps, error })
    }

    async fn restart(&self, holds: MutexGuard<'_, Holds>) -> Result<(), Error> {
        let _restart = self.restart.lock().await;
        self.is_restart_cut_short.send_replace(false);
        let old = self.node.handle.current();
        let (spawned, mut booted) = (
            self.node.handle.next_process(),
            pin!(restart_process(self.node.clone(), None)),
        );
        let booted = tokio::select! {
            booted = &mut booted => (booted, drop(holds)).0,
            () = spawned => (drop(holds), booted.await).1,
        };
        let (mut is_cut_short, process) = (
            self.is_restart_cut_short.subscribe(),
            self.node.handle.current(),
        );
        if Arc::ptr_eq(&process, &old) {
            // The restart spawned no process. That the old one was allowed to exit does not excuse
            // this failure.
            return booted;
        }
        tokio::select! {
            biased;
            // If the new process had already crashed before a fault killed it, `first_failure`
            // reports that.
            () = io_thread::wait_until_set(&mut is_cut_short) => Ok(()),
            true = async { (process.lifecycle.wait_gone().await, process.lifecycle.has_allowed_exit()).1 } => Ok(()),
            prepared = async { booted?; self.prepare().await } => if process.lifecycle.has_allowed_exit() { Ok(()) } else { prepared },
        }
    }

    /// Runs the test's `each` function. If it fails during another fault, repeats it while the
    /// cluster recovers from that fault.
    async fn prepare(&self) -> Result<(), Error> {
        let mut recovered = Deadline::after(Duration::ZERO);
        loop {
            match self
                .node
                .handle
                .allowances()
                .track_hindrance(run_after_restart(&self.node))
                .await
            {
                (Err(_), true) => {
                    self.node
                        .handle
                        .allowances()
                        .unhindered_for(Duration::ZERO)
                        .await;
                    recovered = Deadline::after(self.recovery);
                }
                (Err(_), false) if !recovered.remaining().is_zero() => {
                    io_thread::sleep(BETWEEN_ATTEMPTS).await
                }
                (result, _) => return result,
            }
        }
    }
}

impl NodeGuard<'_> {
    /// Records that `step` holds the node until [`Member::release`].
    pub(crate) fn hold(&mut self, step: usize, hold: Hold) {
        self.holds.add(step, hold);
    }

    /// Kills the node, unless it is down already.
    pub(crate) async fn kill(&self) -> Result<(), Error> {
        let Member {
            node,
            restart,
            is_restart_cut_short,
            ..
        } = self.member;
        if !self.member.is_down() {
            is_restart_cut_short.send_replace(true);
            node.kill().await?;
        }
        drop(restart.lock().await);
        Ok(())
    }

    /// Kills the node if it is booting, because a power loss is refused during a restart.
    pub(super) async fn end_restart(&self) -> Result<(), Error> {
        if self.member.restart.try_lock().is_ok() {
            Ok(())
        } else {
            self.kill().await
        }
    }
}

/// Turns the error for a node that is down into `None`. Either the workload is stopping or
/// restarting that node, or it has crashed and `first_failure` reports the crash.
pub(super) fn unless_down<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    result.map(Some).or_else(|error| {
        if error.is_noproc() {
            Ok(None)
        } else {
            Err(error)
        }
    })
}
