//! The tests that are running in this process, for whom a thread of a pool may be working.

use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_runtime::scope::Scope;
use peer_runtime::state::thread_loan::LifetimeWatch;
use tokio::sync::watch;

/// Each test with its scope. A thread of libtest has none.
static RUNNING_TESTS: Mutex<Vec<(Option<Scope>, LifetimeWatch)>> = Mutex::new(Vec::new());

/// When the last test with a scope has ended, and when the last thread of libtest has.
static LAST_TEST_ENDS: Mutex<[Option<Instant>; 2]> = Mutex::new([None; 2]);

/// A guard that counts as a running test.
pub(crate) struct RunningTestGuard(watch::Sender<()>);

impl RunningTestGuard {
    pub(crate) fn for_scope(scope: &Scope) -> Self {
        Self::new(Some(scope.clone()))
    }

    /// For a thread that runs a plain test, if this executable has libtest.
    pub(crate) fn for_libtest_thread() -> Self {
        Self::new(None)
    }

    fn new(scope: Option<Scope>) -> Self {
        let (sender, lifetime) = watch::channel(());
        RUNNING_TESTS.lock().push((scope, lifetime));
        Self(sender)
    }

    pub(crate) fn lifetime(&self) -> LifetimeWatch {
        self.0.subscribe()
    }
}

impl Drop for RunningTestGuard {
    fn drop(&mut self) {
        let own = self.lifetime();
        for (scope, _) in RUNNING_TESTS
            .lock()
            .extract_if(.., |(_, test)| test.same_channel(&own))
        {
            LAST_TEST_ENDS.lock()[usize::from(scope.is_none())] = Some(Instant::now());
        }
    }
}

/// Returns the scopes of the running tests, except those of plain tests.
pub(crate) fn running_scopes() -> Vec<Scope> {
    RUNNING_TESTS
        .lock()
        .iter()
        .filter_map(|(scope, _)| scope.clone())
        .collect()
}

/// Returns the running tests other than that of `scope`, which may have the thread `own`.
pub(crate) fn other_running_tests(
    scope: &Scope,
    own: Option<&LifetimeWatch>,
    has_libtest: bool,
) -> Vec<LifetimeWatch> {
    let is_other = |(other, test): &&(Option<Scope>, LifetimeWatch)| match other {
        Some(other) => scope.self_and_enclosing().all(|own| own.id() != other.id()),
        None => has_libtest && !own.is_some_and(|own| own.same_channel(test)),
    };
    RUNNING_TESTS
        .lock()
        .iter()
        .filter(is_other)
        .map(|(_, test)| test.clone())
        .collect()
}

/// Whether another test of this process has run beside a running test that began at `since`.
pub(crate) fn has_overlapped_other_test(since: Instant, has_libtest: bool) -> bool {
    let running = RUNNING_TESTS
        .lock()
        .iter()
        .filter(|(scope, _)| has_libtest || scope.is_some())
        .count();
    let [of_scope, of_thread] = *LAST_TEST_ENDS.lock();
    running > 1 || of_scope.max(of_thread.filter(|_| has_libtest)) > Some(since)
}
