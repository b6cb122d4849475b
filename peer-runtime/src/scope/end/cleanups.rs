//! The functions that `peer::at_end` has given to a scope.

use std::io;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;

type CleanupFn = Box<dyn FnOnce(bool) + Send>;

#[derive(Default)]
pub(crate) struct ScopeCleanups(Mutex<CleanupsState>);

#[derive(Default)]
struct CleanupsState {
    pending: Vec<CleanupFn>,
    /// Set once the cleanups have run.
    has_passed: Option<bool>,
}

impl ScopeCleanups {
    /// A cleanup that comes too late runs at once.
    pub(crate) fn add(&self, cleanup: CleanupFn) {
        let mut state = self.0.lock();
        state.pending.push(cleanup);
        let has_passed = state.has_passed;
        drop(state);
        // The panic hook has printed the failure.
        let _ = has_passed.map(|has_passed| self.run(has_passed));
    }

    /// Runs the newest first. Each has its own thread, so that it can use a runtime and its panic
    /// ends no other.
    pub(crate) fn run(&self, has_passed: bool) -> io::Result<()> {
        let CleanupsState {
            pending: waiting, ..
        } = std::mem::replace(
            &mut *self.0.lock(),
            CleanupsState {
                pending: Vec::new(),
                has_passed: Some(has_passed),
            },
        );
        let run = |cleanup: CleanupFn| {
            threads::run_on_new_thread("peer-at-end", move || cleanup(has_passed))
        };
        match waiting
            .into_iter()
            .rev()
            .map(run)
            .filter(Option::is_none)
            .count()
        {
            0 => Ok(()),
            _ => Err(io::Error::other(
                "a function that was given to `peer::at_end` has panicked or could not run",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cleanup_runs_once_even_after_a_panic_or_too_late() {
        let (cleanups, (log, seen)) = (ScopeCleanups::default(), std::sync::mpsc::channel());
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
