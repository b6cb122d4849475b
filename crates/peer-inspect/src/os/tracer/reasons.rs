//! The reasons for which a process stays traced.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::os::ptrace::{Follows, Stop};

/// Sees each stop of a process, and tells whether it wants to see more.
pub(super) struct Observer {
    pub(super) id: u64,
    observe: Box<dyn FnMut(&Stop) -> bool + Send>,
    wants_more: bool,
}

impl Observer {
    pub(super) fn new(observe: impl FnMut(&Stop) -> bool + Send + 'static) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self {
            id: NEXT.fetch_add(1, Ordering::Relaxed),
            observe: Box::new(observe),
            wants_more: true,
        }
    }
}

#[derive(Default)]
pub(super) struct Reasons {
    /// An observer that wants no more stops still sees those at which the threads are detached.
    pub(super) observers: Vec<Observer>,
    /// Whether the process has a signal handler that could make a suspended system call fail.
    pub(super) is_guarded: bool,
}

impl Reasons {
    pub(super) fn follows(&self) -> Follows {
        match self.observers.iter().any(|observer| observer.wants_more) {
            _ if self.is_guarded => Follows::Forks,
            true => Follows::Threads,
            false => Follows::Nothing,
        }
    }

    pub(super) fn show(&mut self, stop: &Stop) {
        self.observers
            .iter_mut()
            .for_each(|observer| observer.wants_more &= (observer.observe)(stop));
    }

    pub(super) fn guard(&mut self) {
        self.observers.retain(|observer| observer.wants_more);
        self.is_guarded = true;
    }

    pub(super) fn give_up(&mut self) {
        self.observers
            .iter_mut()
            .for_each(|observer| observer.wants_more = false);
        self.is_guarded = false;
    }
}
