//! What the servers share. The variable `BUG` turns one of their bugs on, and `// <- name` marks
//! its line.

use std::time::Duration;

include!(concat!(env!("OUT_DIR"), "/queue.Queue.rs"));

/// Whether this bug is turned on.
pub fn bug(name: &str) -> bool {
    std::env::var("BUG").is_ok_and(|bug| bug == name)
}

/// The numbers on the command line. The first one is the port for clients.
pub fn arguments() -> Vec<u16> {
    std::env::args()
        .skip(1)
        .map(|argument| argument.parse().expect("a number"))
        .collect()
}

// busy: stands for a disk or a network
#[expect(clippy::disallowed_methods, reason = "simulated work")]
pub async fn work(milliseconds: u64) {
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}

/// Fills as many MiB of the heap as the variable `HEAP` says.
pub fn fill_heap() {
    let size = std::env::var("HEAP").map_or(0, |size| size.parse().expect("a number"));
    std::hint::black_box(vec![1_u8; size << 20].leak());
}

/// How many ports each node of the depot has.
pub const DEPOT_PORTS: usize = 4;
