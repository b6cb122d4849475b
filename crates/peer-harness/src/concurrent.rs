//! The tests that are running in this process, for whom a thread of a pool may be working.

use peer_base::util::mutex::Mutex;
use peer_runtime::api::loan::Lifetime;
use peer_runtime::scope::Scope;
use tokio::sync::watch;

/// Each test with the id of its scope. A thread of libtest has none.
static TESTS: Mutex<Vec<(Option<u64>, Lifetime)>> = Mutex::new(Vec::new());

/// A guard that counts as a running test.
pub(crate) struct Presence(watch::Sender<()>);

impl Presence {
    pub(crate) fn of_scope(scope: &Scope) -> Self {
        Self::new(Some(scope.id()))
    }

    /// For a thread that runs a plain test, if this executable has libtest.
    pub(crate) fn of_thread() -> Self {
        Self::new(None)
    }

    fn new(scope: Option<u64>) -> Self {
        let ((sender, lifetime), mut tests) = (watch::channel(()), TESTS.lock());
        tests.retain(|(_, test)| test.has_changed().is_ok());
        tests.push((scope, lifetime));
        Self(sender)
    }

    pub(crate) fn lifetime(&self) -> Lifetime {
        self.0.subscribe()
    }
}

/// Returns the running tests other than that of `scope`, which may have the thread `own`.
pub(crate) fn others(scope: &Scope, own: Option<&Lifetime>, has_libtest: bool) -> Vec<Lifetime> {
    let is_other = |(id, test): &&(Option<u64>, Lifetime)| match id {
        Some(id) => scope.and_outer().all(|own| own.id() != *id),
        None => has_libtest && !own.is_some_and(|own| own.same_channel(test)),
    };
    TESTS.lock().iter().filter(is_other).map(|(_, test)| test.clone()).filter(|it| it.has_changed().is_ok()).collect()
}
