//! The functions that `peer::at_end` and `peer::at_result` have given to a scope.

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

/// When a cleanup runs if libtest hides the result of its test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CleanupMoment {
    /// Right after the test, which counts as passed.
    End,
    /// Once the exit status shows whether any test has failed.
    Result,
}

struct Cleanup {
    run: CleanupFn,
    moment: CleanupMoment,
}

#[derive(Default)]
pub(crate) struct ScopeCleanups(Mutex<CleanupsState>);

#[derive(Default)]
struct CleanupsState {
    pending: Vec<Cleanup>,
    /// Set once the first cleanups have run.
    has_passed: Option<bool>,
}

impl ScopeCleanups {
    /// Adds a cleanup. If others have already run, it runs at once.
    pub(crate) fn add(&self, run: CleanupFn, moment: CleanupMoment) {
        let cleanup = Cleanup { run, moment };
        let mut state = self.0.lock();
        let Some(has_passed) = state.has_passed else {
            state.pending.push(cleanup);
            return;
        };
        drop(state);

        // If the cleanup panics, the panic hook prints that.
        let _ = run_newest_first(vec![cleanup], has_passed);
    }

    /// Runs all cleanups that are left.
    pub(crate) fn run(&self, has_passed: bool) -> io::Result<()> {
        let mut state = self.0.lock();
        state.has_passed = Some(has_passed);
        let pending = std::mem::take(&mut state.pending);
        drop(state);

        run_newest_first(pending, has_passed)
    }

    /// Runs the cleanups that do not wait for a result, as after a pass.
    pub(crate) fn run_before_result(&self) -> io::Result<()> {
        let has_passed = true;
        let mut state = self.0.lock();
        state.has_passed = Some(has_passed);
        let due = state
            .pending
            .extract_if(.., |cleanup| cleanup.moment == CleanupMoment::End)
            .collect();
        drop(state);

        run_newest_first(due, has_passed)
    }

    pub(crate) fn any_awaits_result(&self) -> bool {
        let awaits_result = |cleanup: &Cleanup| cleanup.moment == CleanupMoment::Result;
        self.0.lock().pending.iter().any(awaits_result)
    }
}

/// Each cleanup has its own thread, so that it can use a runtime, and so that its panic does not
/// stop the others.
fn run_newest_first(cleanups: Vec<Cleanup>, has_passed: bool) -> io::Result<()> {
    let mut result = Ok(());
    for cleanup in cleanups.into_iter().rev() {
        let finished = threads::run_on_new_thread("peer-at-end", move || (cleanup.run)(has_passed));
        if finished.is_none() {
            result = Err(io::Error::other(
                "a function that was given to `peer::at_end` has panicked or could not run",
            ));
        }
    }
    result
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
            let cleanup = move |has_passed| log.send((name, has_passed)).unwrap();
            cleanups.add(Box::new(cleanup), CleanupMoment::End);
        };

        add("first");
        let panicking = |_| std::panic::resume_unwind(Box::new(()));
        cleanups.add(Box::new(panicking), CleanupMoment::End);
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
