//! Timers of std and tokio, which run in nodes.
#![allow(
    clippy::disallowed_methods,
    reason = "the sleeps belong to the programs under test"
)]

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Condvar, Mutex, mpsc};
use std::thread;

use peer::prelude::*;
use serde::{Deserialize, Serialize};

use crate::clocks::HOUR;

static FIRED: AtomicUsize = AtomicUsize::new(0);

/// A way to wait for an hour.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Timer {
    Sleep,
    Park,
    Channel,
    ConditionVariable,
    TokioSleep,
    TokioTimeout,
    SleepInOwnRuntime,
}

impl Timer {
    pub const ALL: [Self; 7] = [
        Self::Sleep,
        Self::Park,
        Self::Channel,
        Self::ConditionVariable,
        Self::TokioSleep,
        Self::TokioTimeout,
        Self::SleepInOwnRuntime,
    ];

    fn wait(self, node_runtime: &tokio::runtime::Handle) {
        match self {
            Self::Sleep => thread::sleep(HOUR),
            Self::Park => thread::park_timeout(HOUR),
            Self::Channel => {
                let (_sender, receiver) = mpsc::channel::<()>();
                let _ = receiver.recv_timeout(HOUR);
            }
            Self::ConditionVariable => {
                let mutex = Mutex::new(());
                drop(Condvar::new().wait_timeout(mutex.lock().unwrap(), HOUR));
            }
            Self::TokioSleep => node_runtime.block_on(async { tokio::time::sleep(HOUR).await }),
            Self::TokioTimeout => node_runtime.block_on(async {
                let _ = tokio::time::timeout(HOUR, std::future::pending::<()>()).await;
            }),
            Self::SleepInOwnRuntime => {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_time()
                    .build()
                    .unwrap();
                runtime.block_on(async { tokio::time::sleep(HOUR).await });
            }
        }
    }
}

/// Starts a thread that waits for an hour. The reply may be sent before that wait has begun.
#[remote]
pub async fn start_timer(timer: Timer) {
    let node_runtime = tokio::runtime::Handle::current();
    thread::spawn(move || {
        timer.wait(&node_runtime);
        count_firing();
    });
}

/// Returns how many timers of this node have fired.
#[remote]
pub fn fired() -> usize {
    FIRED.load(SeqCst)
}

/// Adds one to the result of [`fired`].
pub fn count_firing() {
    FIRED.fetch_add(1, SeqCst);
}
