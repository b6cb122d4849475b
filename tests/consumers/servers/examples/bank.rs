//! A small program that is built in many ways. Its argument says what goes wrong.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Barrier, Mutex, Notify, mpsc};

#[tokio::main(worker_threads = 2)]
async fn main() {
    match std::env::args().nth(1).as_deref() {
        Some("tasks") => {
            let bank = Arc::new(([Mutex::new(0), Mutex::new(0)], Barrier::new(2)));
            for from in [0, 1] {
                let boxed: Pin<Box<dyn Future<Output = ()> + Send>> =
                    Box::pin(transfer(bank.clone(), from));
                tokio::spawn(boxed);
            }
        }
        Some("threads") => drop([0, 1].map(|from| std::thread::spawn(move || book(from)))),
        Some("many") => (0..50_001).for_each(|_| drop(tokio::spawn(std::future::pending::<()>()))),
        // The location of this panic is in the standard library, so only a backtrace has this line.
        Some("panic") => drop(tokio::spawn(async { Duration::MAX + Duration::MAX }).await), // <- overflow
        Some("main") => {
            let (journal, _entries) = mpsc::channel(1);
            println!("open");
            while journal.send(0).await.is_ok() {} // <- journal
        }
        _ => {}
    }
    println!("open");
    Notify::new().notified().await;
}

async fn transfer(bank: Arc<([Mutex<u64>; 2], Barrier)>, from: usize) {
    let source = bank.0[from].lock().await;
    bank.1.wait().await;
    *bank.0[1 - from].lock().await += *source; // <- transfer
}

fn book(from: usize) {
    static ACCOUNTS: [std::sync::Mutex<u64>; 2] = [const { std::sync::Mutex::new(0) }; 2];
    static BOTH: std::sync::Barrier = std::sync::Barrier::new(2);
    let source = ACCOUNTS[from].lock().unwrap();
    BOTH.wait();
    *ACCOUNTS[1 - from].lock().unwrap() += *source; // <- book
}
