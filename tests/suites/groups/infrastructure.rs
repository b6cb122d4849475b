//! Nodes that cannot boot, since no descriptors are left: not a fault of the test. Only `retries`
//! repeat it.
//!
//! The names are short, so that the names of nodes are not truncated.

use std::fs::File;
use std::sync::atomic::{AtomicUsize, Ordering};

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::trace;

/// More than the tests need at once, slots included, and few enough to open all. It is no usual
/// default, because `peer` may raise the limit that the process started with.
const DESCRIPTORS: u64 = 1000;

/// Holds all descriptors that this process may open, until it is dropped.
struct Full(#[expect(dead_code, reason = "held")] Vec<File>);

fn take_all() -> Full {
    let limit = Rlimit {
        current: Some(DESCRIPTORS),
        ..getrlimit(Resource::Nofile)
    };
    setrlimit(Resource::Nofile, limit).unwrap();
    Full(std::iter::from_fn(|| File::open("/dev/null").ok()).collect())
}

/// Prevents this process from opening descriptors until it is dropped, even if other threads close
/// some.
struct NoMore(Rlimit);

fn no_more() -> NoMore {
    let before = getrlimit(Resource::Nofile);
    // The three standard descriptors are open.
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(3),
            ..before
        },
    )
    .unwrap();
    NoMore(before)
}

impl Drop for NoMore {
    fn drop(&mut self) {
        setrlimit(Resource::Nofile, self.0).unwrap();
    }
}

#[peer_group(sequence)]
mod boots {
    use super::*;

    static ATTEMPT: AtomicUsize = AtomicUsize::new(0);

    /// The fixture is dropped when its test ends.
    #[init_per_testcase]
    async fn init_per_testcase() -> Option<Full> {
        let attempt = ATTEMPT.fetch_add(1, Ordering::Relaxed) + 1;
        trace(&format!("boots: attempt {attempt}"));
        (attempt != 2).then(take_all)
    }

    #[peer_test(nodes = 2, exclusive, retries = 1)]
    async fn boots_later(nodes: Nodes) {
        trace(&format!("boots: {} of them", nodes.len()));
    }

    #[peer_test(nodes = 1, exclusive, retries = 1)]
    async fn does_not_boot(nodes: Nodes) {
        trace(&format!("boots: {nodes:?}, which must not run"));
    }

    #[peer_test]
    async fn is_skipped() {
        trace("boots: is_skipped, which must not run");
    }
}

/// The tests boot nodes themselves, and return the error unchanged.
#[peer_group]
mod by_hand {
    use super::*;

    #[peer_test(exclusive)]
    async fn no_room() -> peer::Result {
        let _full = no_more();
        let node = ct_peer!().await?;
        trace(&format!("by_hand: {node:?}, which must not boot"));
        Ok(())
    }

    #[peer_test(exclusive, retries = 1)]
    async fn room_later() -> Result<(), peer::Error> {
        static ATTEMPT: AtomicUsize = AtomicUsize::new(0);
        let full = (ATTEMPT.fetch_add(1, Ordering::Relaxed) == 0).then(no_more);
        let _node = ct_peer!().await?;
        assert!(full.is_none());
        Ok(())
    }

    #[peer_test(exclusive)]
    async fn too_slow() -> peer::Result {
        trace("by_hand: too_slow");
        let wait_boot = WaitBoot::For(std::time::Duration::from_millis(300));
        ct_peer!({ exec: ("sh", ["-c", "exec sleep 1000"]), wait_boot: wait_boot }).await?;
        Ok(())
    }

    #[peer_test(exclusive)]
    async fn unwraps_it() {
        let _full = no_more();
        ct_peer!().await.unwrap();
    }

    #[peer_test]
    async fn no_program() -> peer::Result {
        ct_peer!({ exec: "/no/such/program" }).await?;
        Ok(())
    }

    #[peer_test]
    async fn exits() -> peer::Result {
        ct_peer!({ exec: ("sh", ["-c", "echo no disk; exit 3"]) }).await?;
        Ok(())
    }

    #[peer_test]
    async fn bad_option() -> peer::Result {
        ct_peer!({ name: "no name" }).await?;
        Ok(())
    }
}

/// `retries` do not repeat an init.
#[peer_group(sequence)]
mod of_an_init {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Peer> {
        trace("of_an_init: init_per_group");
        let _full = take_all();
        Ok(ct_peer!().await?)
    }

    #[end_per_group]
    async fn end_per_group() {
        trace("of_an_init: end_per_group, which must not run");
    }

    #[peer_test]
    async fn is_skipped() {}
}
