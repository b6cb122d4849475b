//! The deadline of the waits in tests.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// The deadline of every wait in a test; far longer than any of them takes.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Runs `wait` on its own thread, and panics if it exceeds [`DEADLINE`]. The panic says `what`
/// the test waited for.
#[track_caller]
pub fn within<T: Send + 'static>(what: &str, wait: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(wait()));
    match receiver.recv_timeout(DEADLINE) {
        Ok(value) => value,
        Err(error) => panic!("waited for {what}: {error}"),
    }
}
