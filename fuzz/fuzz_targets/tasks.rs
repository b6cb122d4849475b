//! Garbage in the memory of tokio tasks.
#![no_main]

use std::pin::Pin;

use tokio::sync::{Mutex, Notify, mpsc};
use tokio::task::JoinSet;

/// Holds and awaits many things that the reader knows.
async fn wait() {
    let (lock, (sender, _receiver), mut children) =
        (Mutex::new(()), mpsc::channel(1), JoinSet::new());
    let _held = (lock.lock().await, sender.send(()).await);
    children.spawn(std::future::pending::<()>());
    let boxed: Pin<Box<dyn Future<Output = ()> + Send>> =
        Box::pin(async { Notify::new().notified().await });
    let _never = tokio::join!(lock.lock(), sender.send(()), children.join_next(), boxed);
}

fn spawn() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .expect("a runtime");
    runtime.spawn(wait());
    runtime.block_on(tokio::task::yield_now());
    std::mem::forget(runtime);
}

libfuzzer_sys::fuzz_target!(init: spawn(), |input: &[u8]| peer_inspect::garbage::tasks(input));
