//! Fixtures are dropped with their group or test, in a runtime. If the drop panics or blocks, a
//! failure is reported.

use std::time::Duration;

use peer::prelude::*;

use crate::trace;

/// Spawns a task when it is dropped, which needs a runtime.
struct Spawns(&'static str);

impl Drop for Spawns {
    fn drop(&mut self) {
        drop(tokio::spawn(std::future::ready(())));
        trace(&format!("{}: dropped", self.0));
    }
}

struct Panics;

impl Drop for Panics {
    fn drop(&mut self) {
        panic!("still in use");
    }
}

struct Blocks;

impl Drop for Blocks {
    fn drop(&mut self) {
        let (say, hear) = std::sync::mpsc::channel::<()>();
        // This always times out: nothing is sent.
        let _ = hear.recv_timeout(Duration::from_secs(3600));
        drop(say);
    }
}

#[peer_group(sequence)]
mod in_a_runtime {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> Spawns {
        Spawns("group")
    }

    #[end_per_group]
    async fn end_per_group(_: &Spawns) {
        trace("end_per_group");
    }

    #[init_per_testcase]
    async fn init_per_testcase() -> Spawns {
        Spawns("test")
    }

    #[end_per_testcase]
    async fn end_per_testcase(_: &Spawns) {
        trace("end_per_testcase");
    }

    #[peer_test]
    async fn passes(given: &Spawns) {
        trace(given.0);
    }
}

#[peer_group(sequence)]
mod of_a_group {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> Panics {
        Panics
    }

    #[peer_test]
    async fn passes(_given: &Panics) {}
}

#[peer_group(sequence)]
mod of_a_test {
    use super::*;

    #[init_per_testcase]
    async fn init_per_testcase() -> Panics {
        Panics
    }

    #[peer_test]
    async fn passes_first(_given: &Panics) {}
}

#[peer_group(sequence, timetrap = "500ms")]
mod that_blocks {
    use super::*;

    #[init_per_testcase]
    async fn init_per_testcase() -> Blocks {
        Blocks
    }

    #[peer_test]
    async fn passes_first(_given: &Blocks) {}
}

#[peer_group(sequence)]
mod that_comes_late {
    use super::*;

    // busy: blocks its thread longer than its limit
    #[init_per_testcase]
    async fn init_per_testcase() -> Spawns {
        std::thread::sleep(Duration::from_millis(900));
        Spawns("after its limit")
    }

    #[peer_test(timetrap = "300ms")]
    async fn is_skipped() {}
}

#[peer_test(retries = 1)]
async fn panics_with_what_panics() {
    std::panic::panic_any(Panics);
}

#[peer_test]
async fn panics_with_what_blocks() {
    std::panic::panic_any(Blocks);
}

#[peer_group(sequence)]
mod of_an_end {
    use super::*;

    #[end_per_group]
    async fn end_per_group() {
        std::panic::panic_any(Panics);
    }

    #[peer_test]
    async fn passes() {}
}

#[peer_group(sequence, timetrap = "500ms")]
mod behind_a_hang {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> Spawns {
        Spawns("behind an end that hangs")
    }

    #[end_per_group]
    async fn end_per_group(_: &Spawns) {
        std::future::pending().await
    }

    #[peer_test]
    async fn passes() {}
}

#[peer_group(sequence)]
mod behind_a_crash {
    use super::*;

    #[remote]
    fn crash() {
        std::process::abort();
    }

    #[init_per_group]
    async fn init_per_group() -> peer::Result<([Peer; 2], Spawns)> {
        let crashes = || ct_peer!({ peer_down: PeerDown::Crash });
        Ok((
            [crashes().await?, crashes().await?],
            Spawns("behind an end with a crash"),
        ))
    }

    #[end_per_group]
    async fn end_per_group(given: &([Peer; 2], Spawns)) -> peer::Result {
        given.0.iter().for_each(|peer| peer.cast(crash, ()));
        // Blocks until both nodes are down: their crashes do not end the cleanup.
        given.0.iter().for_each(block_until_down);
        panic!("from the end itself");
    }

    #[peer_test]
    async fn passes() {}
}

#[peer_test]
async fn goes_on() {
    trace("goes_on");
}

/// Unlike `state` and `gone`, this does not count as noticing the crash.
fn block_until_down(peer: &Peer) {
    while !format!("{peer:?}").contains("Down") {
        std::thread::yield_now();
    }
}
