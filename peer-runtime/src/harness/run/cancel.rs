//! Ends a run early. The first interrupt cancels it and leaves cleanup a grace period. The second one kills the
//! process.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::process::client;
use crate::util::mutex::Mutex;
use crate::util::timeouts::{self, Deadline};

type Callback = Box<dyn Fn() + Send + Sync>;

/// Whether the run is interrupted, and the callbacks to run then.
#[derive(Clone, Default)]
pub(crate) struct Cancel(Arc<Shared>);

struct Shared {
    /// When the run was interrupted.
    at: watch::Sender<Option<Instant>>,
    /// Called in the order in which they subscribed.
    callbacks: Mutex<Vec<(u64, Callback)>>,
    next: AtomicU64,
}

impl Default for Shared {
    fn default() -> Self {
        Self { at: watch::channel(None).0, callbacks: Mutex::default(), next: AtomicU64::new(0) }
    }
}

/// Keeps a callback subscribed until it is dropped.
pub(super) struct Subscription {
    shared: Arc<Shared>,
    id: u64,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.shared.callbacks.lock().retain(|(id, _)| *id != self.id);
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

    /// How long cleanup that starts now may take, if the run is interrupted: half of what is left of the grace period,
    /// so that time is left for the cleanup around it.
    pub(super) fn cleanup_limit(&self) -> Option<Duration> {
        let at = (*self.0.at.borrow())?;
        Some(timeouts::interrupt_grace(at))
    }

    /// Completes when the run is interrupted, and the time for cleanup that starts then is over.
    pub(super) async fn grace_expired(&self) {
        let mut at = self.0.at.subscribe();
        if at.wait_for(Option::is_some).await.is_ok() {
            Deadline::after(self.cleanup_limit().unwrap_or_default()).passed().await;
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
        Subscription { shared: Arc::clone(&self.0), id }
    }
}
