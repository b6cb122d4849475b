//! The reasons for which a process stays traced: the observers of its stops, and the guard of a
//! clock.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::os::ptrace::{FollowMode, Stop};

/// A callback that sees each stop of a process, and returns whether it wants to see more.
pub(super) struct Observer {
    pub(super) id: u64,
    observe: Box<dyn FnMut(&Stop) -> bool + Send>,
    wants_more: bool,
}

impl Observer {
    pub(super) fn new(observe: impl FnMut(&Stop) -> bool + Send + 'static) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            observe: Box::new(observe),
            wants_more: true,
        }
    }
}

#[derive(Default)]
pub(super) struct TracingReasons {
    /// An observer that wants no more stops still sees those at which the threads are detached.
    observers: Vec<Observer>,
    /// Whether the process has a signal handler that could make a suspended system call fail. The
    /// function `intercepted::guard_suspended_calls` explains why that needs a tracer.
    pub(super) is_guarded: bool,
}

impl TracingReasons {
    /// Returns which new threads and processes must be traced, too.
    pub(super) fn follow_mode(&self) -> FollowMode {
        if self.is_guarded {
            FollowMode::ThreadsAndForks
        } else if self.observers.iter().any(|observer| observer.wants_more) {
            FollowMode::Threads
        } else {
            FollowMode::Nothing
        }
    }

    pub(super) fn has_observers(&self) -> bool {
        !self.observers.is_empty()
    }

    pub(super) fn add_observer(&mut self, observer: Observer) {
        self.observers.push(observer);
    }

    pub(super) fn remove_observer(&mut self, id: u64) {
        self.observers.retain(|observer| observer.id != id);
    }

    pub(super) fn notify_observers(&mut self, stop: &Stop) {
        for observer in &mut self.observers {
            let wants_more = (observer.observe)(stop);
            observer.wants_more &= wants_more;
        }
    }

    pub(super) fn begin_guard(&mut self) {
        // The threads now stay attached, so an observer that is done would keep seeing their stops.
        self.observers.retain(|observer| observer.wants_more);
        self.is_guarded = true;
    }

    /// Ends all reasons, so that the tracer detaches.
    pub(super) fn give_up(&mut self) {
        for observer in &mut self.observers {
            observer.wants_more = false;
        }
        self.is_guarded = false;
    }
}
