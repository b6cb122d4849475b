//! A policy covers only the peers that its scope owns.

use std::sync::{Barrier, LazyLock, Mutex, OnceLock, mpsc};

use peer::block_on;
use peer::prelude::*;
use support::{Ran, command, driven, run, variable};

use crate::strict::{is_silent, panic_in_background};

#[remote]
fn give_up() {
    peer::node::halt(3)
}

/// Makes `node` crash or panic, as the variable `WAY` says, without observing that.
fn disturb(node: &Peer) {
    if variable("WAY") == "panic" {
        return block_on(node.call(panic_in_background, ())).unwrap();
    }
    node.cast(give_up, ());
    block_on(eventually(support::DEADLINE, async || {
        format!("{node:?}").contains("Down")
    }))
    .unwrap();
}

/// Runs the two tests of a module at the same time, in strict mode.
fn together(module: &str, way: &str) -> Ran {
    let mut tests = command(std::env::current_exe().unwrap());
    tests.args([
        "--ignored",
        "--test-threads=2",
        &format!("owners::{module}::"),
    ]);
    run(tests
        .env("WAY", way)
        .env("PEER_STRICT", "1")
        .env("PEER_JOBS", "64"))
}

static STEP: Barrier = Barrier::new(2);

/// Runs `work` while the other test is inside the same function.
fn meanwhile(work: impl FnOnce()) {
    STEP.wait();
    work();
    STEP.wait();
}

#[peer_group]
mod group {
    use super::*;

    #[init_per_group]
    async fn start() -> peer::Result<Peer> {
        Ok(ct_peer!().await?)
    }

    #[peer_test(crashes = "ignore", allow = "panic")]
    #[ignore = "other tests run it"]
    fn lenient() {
        meanwhile(|| ());
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    fn neighbour(node: &Peer) {
        meanwhile(|| disturb(node));
    }
}

mod in_static {
    use super::*;

    static NODE: OnceLock<Peer> = OnceLock::new();

    #[peer_test(allow = "panic")]
    #[ignore = "other tests run it"]
    fn lenient() {
        NODE.get_or_init(|| block_on(peer::start(())).unwrap());
        meanwhile(|| ());
    }

    #[peer_test]
    #[ignore = "other tests run it"]
    fn neighbour() {
        meanwhile(|| disturb(NODE.wait()));
    }
}

/// A thread that starts and disturbs a node on request, and outlives the test that has started it.
struct Pool(mpsc::Sender<mpsc::Sender<()>>);

impl Pool {
    fn new() -> Self {
        let (jobs, queue) = mpsc::channel();
        std::thread::spawn(move || {
            queue
                .into_iter()
                .for_each(|_done| disturb(&block_on(ct_peer!()).unwrap()))
        });
        Self(jobs)
    }

    fn work(&self) {
        let (done, ended) = mpsc::channel();
        self.0.send(done).unwrap();
        ended.recv().unwrap_err();
    }
}

mod lent {
    use super::*;

    static POOL: Mutex<Option<Pool>> = Mutex::new(None);

    #[peer_test(crashes = "ignore", allow = "panic")]
    #[ignore = "other tests run it"]
    fn lenient() {
        *POOL.lock().unwrap() = Some(Pool::new());
        meanwhile(|| ());
    }

    #[test]
    #[ignore = "other tests run it"]
    fn neighbour() {
        meanwhile(|| POOL.lock().unwrap().as_ref().unwrap().work());
    }
}

#[peer_test]
fn a_test_cannot_ignore_the_crash_that_its_neighbour_causes() {
    for module in ["group", "lent"] {
        together(module, "crash")
            .failed()
            .says(&["2 passed", &Reason::Exited(3).to_string()]);
    }
}

#[peer_test]
fn a_line_says_who_has_excused_the_warning_of_a_shared_peer() {
    for module in ["group", "in_static", "lent"] {
        together(module, "panic").passed().says(&[
            &format!("excused by `owners::{module}::lenient`"),
            "no quorum",
        ]);
    }
}

#[peer_test(strict)]
#[ignore = "other tests run it"]
fn uses_a_global_pool() {
    static POOL: LazyLock<Pool> = LazyLock::new(Pool::new);
    POOL.work();
}

#[peer_test]
fn a_strict_test_answers_for_the_peers_of_a_pool() {
    run(driven!("uses_a_global_pool").env("WAY", "panic"))
        .failed()
        .says(&["1 failed", "no quorum"]);
    // Among other tests, the peer belongs to the executable.
    run(driven!("uses_a_global_pool")
        .arg("another")
        .env("WAY", "panic"))
    .failed()
    .says(&["1 passed", "no quorum"]);
}

#[remote]
fn lose_a_peer(is_read: bool) {
    let peer = block_on(ct_peer!()).unwrap();
    disturb(&peer);
    is_read.then(|| peer.exit_status());
}

#[peer_test(nodes = 1)]
#[ignore = "other tests run it"]
async fn has_an_origin_as_its_node(nodes: Nodes) -> peer::Result {
    nodes[0]
        .call(lose_a_peer, (variable("WAY") == "read",))
        .timeout(support::DEADLINE)
        .await?;
    if variable("WAY") == "read" {
        nodes[0].kill().await?;
    }
    Ok(())
}

#[peer_test]
fn the_crash_of_a_peer_of_a_node_counts_unless_that_node_reads_it() {
    let with = |way| run(driven!("has_an_origin_as_its_node").env("WAY", way));
    with("unread")
        .failed()
        .says(&[&Reason::Exited(3).to_string()]);
    is_silent(&with("read"));
}
