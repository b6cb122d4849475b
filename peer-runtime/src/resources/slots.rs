//! Limits the number of nodes that all test runs of one user may run concurrently on this machine.
//! The limit is called the budget.
//!
//! A *slot* is the right to run one node. Each slot is a lock file in a per-user directory, and the
//! kernel releases the lock when the holding process exits. A process with a budget of N uses the
//! first N files, so processes with different budgets share the same files. An exclusive test locks
//! all files.
//!
//! Before a process collects slots, it acquires a separate lock, called the *turn*. It holds that
//! lock until it has all the slots that it needs. As a result, two processes cannot deadlock with
//! half of their slots each, and small tests cannot starve a large test. The kernel decides which
//! process gets the turn lock next, regardless of test size or order of arrival.
//!
//! A test that holds slots must not wait for more. If all holders did so, they would deadlock.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts;

use super::user_dir;
use crate::os;

mod budget;
mod lock;
#[cfg(test)]
mod tests;

use lock::{LockWaitCanceller, SlotLock};

/// The maximum budget. It is limited because an exclusive test needs one file descriptor for each
/// slot.
pub const MAX_BUDGET: u32 = 256;

/// The number of slots that an exclusive test requests. It exceeds any budget.
pub const EXCLUSIVE_WEIGHT: u32 = u32::MAX;

#[derive(Debug)]
struct SlotPool {
    turn_file: PathBuf,
    /// The files of all [`MAX_BUDGET`] slots.
    slot_files: Vec<PathBuf>,
    budget: usize,
}

/// Slots that this process holds. Dropping this value releases them.
#[derive(Debug, Default)]
pub struct HeldSlots {
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "dropping the locks releases the slots")
    )]
    locks: Vec<SlotLock>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotWait {
    pub waited: Duration,
    /// Number of slots that the test is waiting for.
    pub wanted: usize,
    /// Total number of slots.
    pub total: usize,
}

impl fmt::Display for SlotWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            waited: time,
            wanted: slots,
            total: of,
        } = self;
        let time = timeouts::format_duration(*time);
        write!(
            f,
            "has been waiting for {time} for {slots} of the {of} node slots that all runs of this \
             user share (`--jobs`, `PEER_JOBS`)"
        )
    }
}

impl SlotPool {
    /// Uses the first `budget` slots in the user's directory.
    fn open_in_user_dir(budget: u32) -> io::Result<Self> {
        Self::open(&user_dir::path(), budget)
    }

    fn open(directory: &Path, budget: u32) -> io::Result<Self> {
        user_dir::create_or_open(directory)?;
        let files = (0..MAX_BUDGET)
            .map(|number| directory.join(format!("slot-{number}")))
            .collect();
        Ok(Self {
            turn_file: directory.join("turn"),
            slot_files: files,
            budget: usize::try_from(budget.clamp(1, MAX_BUDGET)).unwrap_or(1),
        })
    }

    /// Waits for `weight` slots, clamped to between 1 and the budget. If `weight` is [`EXCLUSIVE_WEIGHT`],
    /// waits for all slots. Returns `None` if the wait is cancelled.
    fn acquire(
        &self,
        weight: u32,
        cancel: &LockWaitCanceller,
        on_wait: &mut dyn FnMut(&SlotWait),
    ) -> io::Result<Option<HeldSlots>> {
        let of = if weight == EXCLUSIVE_WEIGHT {
            self.slot_files.len()
        } else {
            self.budget
        };
        let weight = clamp_weight(weight, of);
        let since = Instant::now();
        let mut reports = 0;
        let mut patience = || {
            let time = timeouts::next_long_test_notice(reports);
            if since.elapsed() >= time {
                reports += 1;
                on_wait(&SlotWait {
                    waited: time,
                    wanted: weight,
                    total: of,
                });
            }
            timeouts::next_long_test_notice(reports).saturating_sub(since.elapsed())
        };
        let Some(_turn) = lock::acquire(&[&self.turn_file], 1, cancel, &mut patience)? else {
            return Ok(None);
        };
        let locks = lock::acquire(&self.slot_files[..of], weight, cancel, &mut patience)?;
        Ok(locks.map(|locks| HeldSlots { locks }))
    }
}

fn clamp_weight(weight: u32, of: usize) -> usize {
    usize::try_from(weight).unwrap_or(usize::MAX).clamp(1, of)
}

static BUDGET: OnceLock<u32> = OnceLock::new();

/// The slots that this process shares with other processes, or `None` if its tests run without a
/// budget.
static SHARED_POOL: LazyLock<Option<(SlotPool, LockWaitCanceller)>> = LazyLock::new(|| {
    // A process that runs inside a peer uses no budget, because the test that started the peer
    // already holds slots for it. Waiting for more slots could deadlock with that test.
    if os::descends_from_peer() {
        return None;
    }
    let open = || {
        Ok((
            SlotPool::open_in_user_dir(init_budget(None, 1))?,
            LockWaitCanceller::new()?,
        ))
    };
    open().inspect_err(record_problem).ok()
});

/// The reason why the number of running nodes is not limited by slots. It is stored until
/// [`take_problem`] removes it.
static PROBLEM: Mutex<Option<String>> = Mutex::new(None);

fn record_problem(error: &io::Error) {
    let text = format!(
        "this process runs its tests without a node limit, because it cannot use the slots that \
         all runs of this user share: {error}"
    );
    PROBLEM.lock().get_or_insert(text);
}

/// Removes and returns the reason why tests run without a budget, if a reason has been recorded
/// since the last call.
pub fn take_problem() -> Option<String> {
    PROBLEM.lock().take()
}

/// Sets the budget unless it is already set, and returns the budget in effect. If `jobs` is `None`,
/// the budget is this machine's default budget multiplied by `machines`.
pub fn init_budget(jobs: Option<u32>, machines: u32) -> u32 {
    *BUDGET.get_or_init(|| {
        jobs.unwrap_or_else(|| budget::default_budget().saturating_mul(machines))
            .clamp(1, MAX_BUDGET)
    })
}

/// Waits for the slots of a test with `weight` nodes. Returns `None` if [`cancel_all`] was called.
/// Calls `on_wait` when the wait gets long.
///
/// On an error the test runs without a budget: see [`take_problem`].
pub fn acquire(weight: u32, on_wait: &mut dyn FnMut(&SlotWait)) -> Option<HeldSlots> {
    let Some((slots, cancel)) = &*SHARED_POOL else {
        return Some(HeldSlots::default());
    };
    slots
        .acquire(weight, cancel, on_wait)
        .unwrap_or_else(|error| {
            record_problem(&error);
            Some(HeldSlots::default())
        })
}

/// Cancels every current and future [`acquire`] call in this process.
pub fn cancel_all() {
    if let Some((_, cancel)) = &*SHARED_POOL {
        cancel.cancel();
    }
}
