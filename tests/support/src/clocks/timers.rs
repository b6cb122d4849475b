//! Timers of std and tokio, which run in nodes.
#![allow(
    clippy::disallowed_methods,
    reason = "the sleeps belong to the programs under test"
)]

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Condvar, Mutex, mpsc};
use std::thread;

use peer::prelude::*;

use crate::clocks::HOUR;

static FIRED: AtomicU32 = AtomicU32::new(0);

/// Replies before the timer of an hour has begun.
#[remote]
pub async fn start_timer(kind: u32) {
    let runtime = tokio::runtime::Handle::current();
    thread::spawn(move || {
        let never = std::future::pending::<()>();
        let own = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_time()
                .build()
                .unwrap()
        };
        match kind {
            0 => thread::sleep(HOUR),
            1 => thread::park_timeout(HOUR),
            2 => drop(mpsc::channel::<()>().1.recv_timeout(HOUR)),
            3 => drop(Condvar::new().wait_timeout(Mutex::new(()).lock().unwrap(), HOUR)),
            4 => runtime.block_on(async { tokio::time::sleep(HOUR).await }),
            5 => drop(runtime.block_on(async { tokio::time::timeout(HOUR, never).await })),
            _ => own().block_on(async { tokio::time::sleep(HOUR).await }),
        }
        FIRED.fetch_add(1, SeqCst);
    });
}

#[remote]
pub fn fired() -> u32 {
    FIRED.load(SeqCst)
}

/// Adds one to the result of [`fired`].
pub fn count_firing() {
    FIRED.fetch_add(1, SeqCst);
}
