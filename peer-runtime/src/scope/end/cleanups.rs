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
pub(crate) enum CleanupMoment {
    /// Right after the test, which counts as passed, and after all newer cleanups.
    End,
    /// Right after the test, even if a newer cleanup waits. Only the harness has such cleanups.
    EndInAnyOrder,
    /// Once the exit status shows whether any test has failed.
    Result {
        /// Runs instead right after the test. `None` once it has run.
        before_wait: Option<Box<dyn FnOnce() + Send>>,
    },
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
        let _ = run_newest_first(vec![cleanup.run], has_passed);
    }

    /// Runs all cleanups that are left.
    pub(crate) fn run(&self, has_passed: bool) -> io::Result<()> {
        let mut state = self.0.lock();
        state.has_passed = Some(has_passed);
        let pending = std::mem::take(&mut state.pending);
        drop(state);

        let functions = pending.into_iter().map(|cleanup| cleanup.run).collect();
        run_newest_first(functions, has_passed)
    }

    /// Runs the cleanups that do not wait for a result, as after a pass, and prepares the others for
    /// their wait.
    pub(crate) fn run_before_result(&self) -> io::Result<()> {
        let has_passed = true;
        let mut state = self.0.lock();
        state.has_passed = Some(has_passed);

        let mut due = Vec::new();
        for mut cleanup in std::mem::take(&mut state.pending) {
            let CleanupMoment::Result { before_wait } = &mut cleanup.moment else {
                due.push(cleanup.run);
                continue;
            };
            if let Some(before_wait) = before_wait.take() {
                due.push(Box::new(move |_| before_wait()));
            }
            state.pending.push(cleanup);
        }
        drop(state);

        run_newest_first(due, has_passed)
    }

    /// Whether a cleanup wants to wait for the result, and no older one must follow it. The older
    /// one could release what another test is waiting for, so it cannot wait, too.
    pub(crate) fn can_await_result(&self) -> bool {
        let state = self.0.lock();
        let wants_result =
            |cleanup: &Cleanup| matches!(cleanup.moment, CleanupMoment::Result { .. });
        let Some(newest) = state.pending.iter().rposition(wants_result) else {
            return false;
        };

        let must_follow = |cleanup: &Cleanup| matches!(cleanup.moment, CleanupMoment::End);
        !state.pending[..newest].iter().any(must_follow)
    }
}

/// Each cleanup has its own thread, so that it can use a runtime, and so that its panic does not
/// stop the others.
fn run_newest_first(cleanups: Vec<CleanupFn>, has_passed: bool) -> io::Result<()> {
    let mut result = Ok(());
    for cleanup in cleanups.into_iter().rev() {
        let finished = threads::run_on_new_thread("peer-at-end", move || cleanup(has_passed));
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
    fn a_cleanup_awaits_the_result_only_if_that_keeps_the_order() {
        let result = || CleanupMoment::Result { before_wait: None };
        let can_await = |moments: Vec<CleanupMoment>| {
            let cleanups = ScopeCleanups::default();
            for moment in moments {
                cleanups.add(Box::new(|_| ()), moment);
            }
            cleanups.can_await_result()
        };

        assert!(can_await(vec![result(), result(), CleanupMoment::End]));
        assert!(can_await(vec![CleanupMoment::EndInAnyOrder, result()]));
        assert!(!can_await(vec![CleanupMoment::End, result()]));
        assert!(!can_await(vec![result(), CleanupMoment::End, result()]));
        assert!(!can_await(vec![CleanupMoment::End]));
    }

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
