//! Limits the number of nodes that all test runs of one user may run concurrently on this machine.
//! The limit is called the budget.
//!
//! Each running node needs a slot. A slot is a lock file in a per-user directory, and the kernel
//! releases the lock when the holding process exits. A process with a budget of N uses the first N
//! files, so processes with different budgets share the same files. An exclusive test locks all
//! files.
//!
//! Only one process collects slots at a time. It first locks the file `turn`, and holds that lock
//! until it has all the slots that it needs. As a result, two processes cannot deadlock with half
//! of their slots each, and small tests cannot starve a large test. The kernel decides which
//! process gets that lock next, regardless of test size or order of arrival.
//!
//! A test that holds slots must not wait for more. If all holders did so, they would deadlock. For the
//! same reason, an executable that a holder has started uses another pool, in a subdirectory.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts;

use super::user_dir;
use crate::os;
use crate::os::lease::{FileLease, LeaseWaitCanceller};

mod budget;
mod holders;
mod lock;
#[cfg(test)]
mod tests;

/// The maximum budget. It is limited because an exclusive test needs one file descriptor for each
/// slot.
pub const MAX_BUDGET: u32 = 256;

/// The number of slots that an exclusive test requests. It exceeds any budget.
pub const EXCLUSIVE_WEIGHT: u32 = u32::MAX;

/// How many subdirectories a pool has at most. The pid of a holder chooses one, so they are reused
/// and need no removal. Holders with the same one only share its budget. The number is odd because
/// pids are multiples of four on Windows.
const NESTED_POOL_COUNT: u32 = 13;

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
    /// Declared first, so that it is dropped while its slot is still locked.
    _record: Option<holders::HolderRecord>,
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "dropping the locks releases the slots")
    )]
    locks: Vec<FileLease>,
}

/// A notice that a test has been waiting for its slots for a long time.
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
            waited,
            wanted,
            total,
        } = self;
        let waited = timeouts::format_duration(*waited);
        write!(
            f,
            "has been waiting for {waited} for {wanted} of the {total} node slots that all runs of \
             this user share (`--jobs`, `PEER_JOBS`)"
        )
    }
}

impl SlotPool {
    /// Opens the pool in `directory`, or the nested pool of an ancestor that holds slots there.
    ///
    /// A process chooses only once, so that all its tests are in one pool and can exclude each other.
    fn open_for_this_process(directory: &Path, budget: u32) -> io::Result<Self> {
        let pool = Self::open(directory, budget)?;
        let Some(holder_pid) = holders::nearest_ancestor(&pool.slot_files) else {
            return Ok(pool);
        };

        let nested = directory.join(format!("nested-{}", holder_pid % NESTED_POOL_COUNT));
        Self::open_for_this_process(&nested, budget)
    }

    fn open(directory: &Path, budget: u32) -> io::Result<Self> {
        user_dir::create_or_open(directory)?;

        let slot_files = (0..MAX_BUDGET)
            .map(|number| directory.join(format!("slot-{number}")))
            .collect();
        Ok(Self {
            turn_file: directory.join("turn"),
            slot_files,
            budget: usize::try_from(budget.clamp(1, MAX_BUDGET)).unwrap_or(1),
        })
    }

    /// Waits for `weight` slots, clamped to between 1 and the budget. If `weight` is
    /// [`EXCLUSIVE_WEIGHT`], waits for all slots. Returns `None` if the wait is cancelled.
    fn acquire(
        &self,
        weight: u32,
        canceller: &LeaseWaitCanceller,
        on_wait: &mut dyn FnMut(&SlotWait),
    ) -> io::Result<Option<HeldSlots>> {
        let total = if weight == EXCLUSIVE_WEIGHT {
            self.slot_files.len()
        } else {
            self.budget
        };
        let wanted = clamp_weight(weight, total);

        let started = Instant::now();
        let mut notice_count = 0;
        // Sends a notice if one is due, and returns the time until the next one.
        let mut before_wait = || {
            let due_after = timeouts::next_long_test_notice(notice_count);
            if started.elapsed() >= due_after {
                notice_count += 1;
                on_wait(&SlotWait {
                    waited: due_after,
                    wanted,
                    total,
                });
            }
            timeouts::next_long_test_notice(notice_count).saturating_sub(started.elapsed())
        };

        let Some(_turn) = lock::acquire(&[&self.turn_file], 1, canceller, &mut before_wait)? else {
            return Ok(None);
        };
        let slot_files = &self.slot_files[..total];
        let Some(locks) = lock::acquire(slot_files, wanted, canceller, &mut before_wait)? else {
            return Ok(None);
        };

        let record = locks
            .first()
            .map(|first| holders::HolderRecord::write(&first.path));
        let locks = locks.into_iter().map(|lock| lock.lease).collect();
        Ok(Some(HeldSlots {
            _record: record,
            locks,
        }))
    }
}

fn clamp_weight(weight: u32, total: usize) -> usize {
    usize::try_from(weight)
        .unwrap_or(usize::MAX)
        .clamp(1, total)
}

/// The pool of this process, with the canceller for all waits of this process.
struct SharedPool {
    pool: SlotPool,
    canceller: LeaseWaitCanceller,
}

impl SharedPool {
    fn open() -> io::Result<Self> {
        // Unless a budget has been set already, use the default for this machine alone.
        let jobs = None;
        let machines = 1;
        let budget = init_budget(jobs, machines);
        Ok(Self {
            pool: SlotPool::open_for_this_process(&user_dir::path(), budget)?,
            canceller: LeaseWaitCanceller::new()?,
        })
    }
}

/// How this process uses the slots.
struct ProcessSlots {
    budget: OnceLock<u32>,
    pool: OnceLock<Option<SharedPool>>,
    /// The reason why the number of running nodes is not limited by slots. It is stored until
    /// [`take_problem`] removes it.
    problem: Mutex<Option<String>>,
}

static SLOTS: ProcessSlots = ProcessSlots {
    budget: OnceLock::new(),
    pool: OnceLock::new(),
    problem: Mutex::new(None),
};

impl ProcessSlots {
    /// Returns the slots that this process shares with other processes, or `None` if its tests run
    /// without a budget.
    fn shared_pool(&self) -> Option<&SharedPool> {
        self.pool.get_or_init(|| self.open_pool()).as_ref()
    }

    fn open_pool(&self) -> Option<SharedPool> {
        // A process that runs inside a peer uses no budget, because the test that started the peer
        // already holds slots for it. Waiting for more slots could deadlock with that test.
        if os::descends_from_peer() {
            return None;
        }

        match SharedPool::open() {
            Ok(shared) => Some(shared),
            Err(error) => {
                self.record_problem(&error);
                None
            }
        }
    }

    fn record_problem(&self, error: &io::Error) {
        let text = format!(
            "this process runs its tests without a node limit, because it cannot use the slots \
             that all runs of this user share: {error}"
        );
        self.problem.lock().get_or_insert(text);
    }
}

/// Removes and returns the reason why tests run without a budget, if a reason has been recorded
/// since the last call.
pub fn take_problem() -> Option<String> {
    SLOTS.problem.lock().take()
}

/// Sets the budget unless it is already set, and returns the budget in effect. If `jobs` is `None`,
/// the budget is this machine's default budget multiplied by `machines`.
pub fn init_budget(jobs: Option<u32>, machines: u32) -> u32 {
    *SLOTS.budget.get_or_init(|| {
        jobs.unwrap_or_else(|| budget::default_budget().saturating_mul(machines))
            .clamp(1, MAX_BUDGET)
    })
}

/// Waits for the slots of a test with `weight` nodes. Returns `None` if [`cancel_all`] was called.
/// Calls `on_wait` when the wait gets long.
///
/// On an error the test runs without a budget: see [`take_problem`].
pub fn acquire(weight: u32, on_wait: &mut dyn FnMut(&SlotWait)) -> Option<HeldSlots> {
    let Some(shared) = SLOTS.shared_pool() else {
        return Some(HeldSlots::default());
    };

    match shared.pool.acquire(weight, &shared.canceller, on_wait) {
        Ok(slots) => slots,
        Err(error) => {
            SLOTS.record_problem(&error);
            Some(HeldSlots::default())
        }
    }
}

/// Cancels every current and future [`acquire`] call in this process.
pub fn cancel_all() {
    if let Some(shared) = SLOTS.shared_pool() {
        shared.canceller.cancel();
    }
}
