//! The functions that `peer::at_end` has given to a scope.

use std::io;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;

/// The argument says whether the owner of the scope has passed.
type CleanupFn = Box<dyn FnOnce(bool) + Send>;

/// Whether a scope is cleaned up as after a pass or as after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupVerdict {
    /// The cleanups receive `true`.
    Passed,
    /// The cleanups receive `false`, and the scope's directory is kept.
    Failed,
}

impl CleanupVerdict {
    /// Returns `Passed` if the condition holds, and `Failed` otherwise.
    pub fn passed_if(has_passed: bool) -> Self {
        if has_passed {
            Self::Passed
        } else {
            Self::Failed
        }
    }
}

#[derive(Default)]
pub(crate) struct ScopeCleanups(Mutex<CleanupsState>);

#[derive(Default)]
struct CleanupsState {
    pending: Vec<CleanupFn>,
    /// Set once the cleanups have run.
    has_passed: Option<bool>,
}

impl ScopeCleanups {
    /// Adds a cleanup. If the others have already run, it runs at once.
    pub(crate) fn add(&self, cleanup: CleanupFn) {
        let mut state = self.0.lock();
        state.pending.push(cleanup);
        let has_passed = state.has_passed;
        drop(state);

        if let Some(has_passed) = has_passed {
            // If the cleanup panics, the panic hook prints that.
            let _ = self.run(has_passed);
        }
    }

    /// Runs the cleanups, the newest first. Each has its own thread, so that it can use a runtime,
    /// and so that its panic does not stop the others.
    pub(crate) fn run(&self, has_passed: bool) -> io::Result<()> {
        let mut state = self.0.lock();
        state.has_passed = Some(has_passed);
        let pending = std::mem::take(&mut state.pending);
        drop(state);

        let mut result = Ok(());
        for cleanup in pending.into_iter().rev() {
            let finished = threads::run_on_new_thread("peer-at-end", move || cleanup(has_passed));
            if finished.is_none() {
                result = Err(io::Error::other(
                    "a function that was given to `peer::at_end` has panicked or could not run",
                ));
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cleanup_runs_once_even_after_a_panic_or_too_late() {
        let cleanups = ScopeCleanups::default();
        let (log, seen) = std::sync::mpsc::channel();
        let add = |name| {
            let log = log.clone();
            cleanups.add(Box::new(move |has_passed| {
                log.send((name, has_passed)).unwrap()
            }));
        };

        add("first");
        cleanups.add(Box::new(|_| std::panic::resume_unwind(Box::new(()))));
        add("second");
        assert!(cleanups.run(false).is_err());

        add("late");
        assert!(cleanups.run(true).is_ok());
        assert_eq!(
            Vec::from_iter(seen.try_iter()),
            [("second", false), ("first", false), ("late", false)]
        );
    }
}
