//! Ends a run early. The first interrupt cancels the run and gives cleanup a grace period. The
//! second interrupt kills the process.
//!
//! Test bodies are abandoned at once, so the whole grace period is left for cleanup. After a second
//! interrupt, the keeper ends all descendants of the process.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use peer_runtime::process::client;
use tokio::sync::watch;

type Callback = Box<dyn Fn() + Send + Sync>;

/// Records whether the run has been interrupted, and holds the callbacks that are called on an
/// interrupt.
#[derive(Clone, Default)]
pub(crate) struct Cancel(Arc<CancelState>);

struct CancelState {
    /// When the run was interrupted.
    at: watch::Sender<Option<Instant>>,
    /// The callbacks with their subscription ids. They are called in subscription order.
    callbacks: Mutex<Vec<(u64, Callback)>>,
    next: AtomicU64,
}

impl Default for CancelState {
    fn default() -> Self {
        Self {
            at: watch::channel(None).0,
            callbacks: Mutex::default(),
            next: AtomicU64::new(0),
        }
    }
}

/// A guard that unsubscribes its callback when it is dropped.
pub(super) struct Subscription {
    state: Arc<CancelState>,
    id: u64,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.state.callbacks.lock().retain(|(id, _)| *id != self.id);
    }
}

impl Cancel {
    /// Interrupts the run. Must be called only once.
    pub(crate) fn interrupt(&self) {
        client::interrupted();
        let callbacks = self.0.callbacks.lock();
        self.0.at.send_replace(Some(timeouts::now()));
        callbacks.iter().for_each(|(_, callback)| callback());
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.0.at.borrow().is_some()
    }

    /// The time limit for a cleanup step that starts now, or `None` if the run is not interrupted.
    /// The limit is half of the remaining grace period. This leaves time for the cleanup of the
    /// enclosing groups.
    pub(super) fn cleanup_limit(&self) -> Option<Duration> {
        let at = (*self.0.at.borrow())?;
        Some(timeouts::interrupt_grace(at))
    }

    /// Waits until the run is interrupted, and then until the time limit for cleanup has passed.
    pub(super) async fn grace_expired(&self) {
        let mut at = self.0.at.subscribe();
        if at.wait_for(Option::is_some).await.is_ok() {
            Deadline::after(self.cleanup_limit().unwrap_or_default())
                .passed()
                .await;
        }
    }

    /// Calls `callback` when the run is interrupted, or immediately if it already is.
    pub(super) fn subscribe(&self, callback: impl Fn() + Send + Sync + 'static) -> Subscription {
        let id = self.0.next.fetch_add(1, Ordering::Relaxed);
        let mut callbacks = self.0.callbacks.lock();
        if self.is_interrupted() {
            callback();
        }
        callbacks.push((id, Box::new(callback)));
        drop(callbacks);
        Subscription {
            state: Arc::clone(&self.0),
            id,
        }
    }
}
