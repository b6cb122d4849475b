//! The tests and hooks that run in this process. If the process exits, the report names them. SIGQUIT shows where their
//! nodes are.

use std::sync::Arc;

use super::event::Running;
use crate::util::mutex::Mutex;

/// The path of each test and hook, and its newest attempt.
static ALL: Mutex<Vec<(String, Option<Arc<Running>>)>> = Mutex::new(Vec::new());

/// Keeps a test or a hook in the list until it is dropped.
pub(crate) struct Registration(String);

/// Registers a test or a hook by its path.
pub(crate) fn register(name: &str) -> Registration {
    ALL.lock().push((name.to_owned(), None));
    Registration(name.to_owned())
}

/// Adds an attempt to the test or hook that is registered by its name.
pub(crate) fn set_attempt(running: &Arc<Running>) {
    if let Some((_, attempt)) = ALL.lock().iter_mut().find(|(name, _)| *name == running.name) {
        *attempt = Some(Arc::clone(running));
    }
}

/// The paths of all running tests and hooks, in the order in which they started.
pub(crate) fn names() -> Vec<String> {
    ALL.lock().iter().map(|(name, _)| name.clone()).collect()
}

/// Their attempts, in the same order.
#[cfg(feature = "harness")]
pub(crate) fn attempts() -> Vec<Arc<Running>> {
    ALL.lock().iter().filter_map(|(_, attempt)| attempt.clone()).collect()
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut all = ALL.lock();
        let ended = all.iter().position(|(name, _)| *name == self.0).map(|at| all.remove(at));
        // The attempt is dropped without the lock.
        drop(all);
        drop(ended);
    }
}
