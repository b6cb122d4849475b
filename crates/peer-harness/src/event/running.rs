//! The list of tests and hooks that are running in this process.
//!
//! If the process exits, the list tells which of them were running. On SIGQUIT, it is used to show
//! the stacks of their nodes.

use std::sync::Arc;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_runtime::scope::Scope;

use super::{RunningAttempt, UnitKind};

/// For each running test or hook: its path, and its latest attempt.
static RUNNING_UNITS: Mutex<Vec<(String, Option<Arc<RunningAttempt>>)>> = Mutex::new(Vec::new());

/// A guard that removes a test or a hook from the list when it is dropped.
pub(crate) struct RunningUnitGuard(String);

/// Registers a test or a hook by its path.
pub(crate) fn register(name: &str) -> RunningUnitGuard {
    RUNNING_UNITS.lock().push((name.to_owned(), None));
    RunningUnitGuard(name.to_owned())
}

/// Records that the latest attempt of the registered test or hook `name` begins now, in `scope`.
pub(crate) fn set_attempt(name: &str, kind: UnitKind, scope: &Scope) -> Arc<RunningAttempt> {
    let running = Arc::new(RunningAttempt {
        name: name.to_owned(),
        kind,
        started_at: Instant::now(),
        scope: scope.clone(),
    });
    let earlier = RUNNING_UNITS
        .lock()
        .iter_mut()
        .find(|(known, _)| known == name)
        .map(|it| it.1.replace(Arc::clone(&running)));
    // The lock is released before the earlier attempt is dropped.
    drop(earlier);
    running
}

/// The paths of all running tests and hooks, in the order in which they started.
pub(crate) fn names() -> Vec<String> {
    RUNNING_UNITS
        .lock()
        .iter()
        .map(|(name, _)| name.clone())
        .collect()
}

/// The latest attempts of all running tests and hooks, in the order in which the tests and hooks
/// started.
#[cfg(feature = "harness")]
pub(crate) fn attempts() -> Vec<Arc<RunningAttempt>> {
    RUNNING_UNITS
        .lock()
        .iter()
        .filter_map(|(_, attempt)| attempt.clone())
        .collect()
}

impl Drop for RunningUnitGuard {
    fn drop(&mut self) {
        let mut all = RUNNING_UNITS.lock();
        let ended = all
            .iter()
            .position(|(name, _)| *name == self.0)
            .map(|at| all.remove(at));
        // Release the lock before dropping the attempt.
        drop(all);
        drop(ended);
    }
}
