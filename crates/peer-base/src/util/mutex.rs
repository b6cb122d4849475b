//! Locks that ignore poisoning, so that one test's panic does not break all other tests, and
//! `lock()` needs no `unwrap`.

use std::sync::{self, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

#[derive(Debug, Default)]
pub struct Mutex<T>(sync::Mutex<T>);

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        match self.0.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub struct Condvar(sync::Condvar);

impl Condvar {
    pub const fn new() -> Self {
        Self(sync::Condvar::new())
    }

    pub fn notify_one(&self) {
        self.0.notify_one();
    }

    pub fn notify_all(&self) {
        self.0.notify_all();
    }

    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.0.wait(guard).unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits at most `limit` for `condition` to become false. Returns true if it did, and false on
    /// time-out.
    pub fn wait_while_for<T>(
        &self,
        guard: MutexGuard<'_, T>,
        limit: Duration,
        condition: impl FnMut(&mut T) -> bool,
    ) -> bool {
        let (_guard, result) = self
            .0
            .wait_timeout_while(guard, limit, condition)
            .unwrap_or_else(PoisonError::into_inner);
        !result.timed_out()
    }
}
