//! What the faults of a nemesis excuse in a peer: its exit, or a slow boot.

use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use tokio::sync::watch;

/// Counts the current grants of a peer, across its restarts. Clones refer to the same counts.
#[derive(Clone)]
pub struct FaultAllowances {
    pub exits: ExitAllowance,
    hindrances: GuardCount,
}

type GuardCount = Arc<watch::Sender<usize>>;

impl Default for FaultAllowances {
    fn default() -> Self {
        Self {
            exits: ExitAllowance::default(),
            hindrances: Arc::new(watch::channel(0).0),
        }
    }
}

/// A guard that keeps a grant in force until it is dropped.
pub struct AllowanceGuard(GuardCount);

impl AllowanceGuard {
    fn new(count: &GuardCount) -> Self {
        count.send_modify(|count| *count += 1);
        Self(count.clone())
    }
}

impl Drop for AllowanceGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// Counts the grants that make an exit count as requested. A peer has such a count, and so has each
/// of its processes.
#[derive(Clone)]
pub struct ExitAllowance(GuardCount);

impl Default for ExitAllowance {
    fn default() -> Self {
        Self(Arc::new(watch::channel(0).0))
    }
}

impl ExitAllowance {
    pub fn allow(&self) -> AllowanceGuard {
        AllowanceGuard::new(&self.0)
    }

    pub(crate) fn is_allowed(&self) -> bool {
        *self.0.borrow() > 0
    }
}

impl FaultAllowances {
    /// Records that a fault may keep the peer from making progress, for example from becoming
    /// ready.
    pub fn begin_hindrance(&self) -> AllowanceGuard {
        AllowanceGuard::new(&self.hindrances)
    }

    /// Runs `work`, and returns its result. Also returns whether there was a hindrance at any time
    /// meanwhile.
    pub async fn track_hindrance<T>(&self, work: impl Future<Output = T>) -> (T, bool) {
        let mut changes = self.hindrances.subscribe();
        let was_hindered = *changes.borrow_and_update() > 0;
        (
            work.await,
            was_hindered || changes.has_changed().unwrap_or_default(),
        )
    }

    /// Completes when `limit` has passed without a hindrance. The time starts again after each
    /// hindrance.
    pub fn unhindered_for(&self, limit: Duration) -> impl Future<Output = ()> + Send + use<> {
        let (count, mut deadline) = (
            self.hindrances.clone(),
            Deadline::after_unless_debugging(limit),
        );
        async move {
            let mut changes = count.subscribe();
            loop {
                let is_hindered = *changes.borrow_and_update() > 0;
                if !is_hindered
                    && io_thread::within(deadline, changes.changed())
                        .await
                        .is_none()
                {
                    return;
                }
                // The wait cannot fail, because `count` is a sender.
                let _ = changes.wait_for(|count| *count == 0).await;
                deadline = Deadline::after_unless_debugging(limit);
            }
        }
    }
}
