//! The store under a nemesis: `cargo test -p raft-example --test linearizable`
//!
//! `RAFT_BUG` plants a bug in `the_store_is_linearizable`, and `NEMESIS_SECONDS` makes that test
//! longer.

use peer::history::{History, KeyValue, Verdict};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use raft_example::Cluster;

const STORE: &str = env!("CARGO_BIN_EXE_raft-store");
const READY: &str = "listening";

// Each node has an address of its own in the test's network, so all can use the same ports.
const RAFT_PORT: u16 = 7000;
const CLIENT_PORT: u16 = 8000;

/// How often `find_bug` injects its fault at most.
const MAX_FAULT_REPEATS: usize = 25;

/// The command line of a member: `ID CLIENT_ADDRESS MEMBER_ADDRESS..`.
fn arguments(node: &peer::Member) -> Vec<String> {
    let mut arguments = vec![node.rank().to_string(), node.addr(CLIENT_PORT).to_string()];
    for member in node.all() {
        arguments.push(member.addr(RAFT_PORT).to_string());
    }
    arguments
}

/// A client of the store.
fn store(nodes: &Nodes) -> Cluster {
    Cluster(nodes.iter().map(|node| node.addr(CLIENT_PORT)).collect())
}

async fn leader(nodes: &Nodes) -> std::io::Result<&Peer> {
    let id = store(nodes).leader().await?;
    Ok(&nodes[id])
}

/// Runs five clients that append and read at random, and records what they see in `history`.
async fn workload(history: &History<KeyValue>, store: Cluster) -> peer::Result {
    let clients = history.clients(5, async |client| {
        let key = client.key();
        let value = format!("[{}]", client.unique());
        if client.random(2) == 0 {
            client
                .append(&key, &value, store.append(&key, &value))
                .await;
        } else {
            client.get(&key, store.get(&key)).await;
        }
    });
    clients.await
}

#[peer_test(nodes = 3, network, disks, strict, program = STORE, args = |node| arguments(node),
    ready = Ready::Line(READY), timetrap = "30m")]
async fn the_store_is_linearizable(nodes: Nodes) -> peer::Result {
    let seconds = match std::env::var("NEMESIS_SECONDS") {
        Ok(seconds) => seconds.parse()?,
        Err(_) => 20,
    };
    let history = History::new().interval(Duration::from_millis(100));

    Nemesis::new(&nodes)
        .role("leader", || leader(&nodes))
        .faults([
            // This lasts longer than an election, so the others replace the leader.
            Fault::isolate()
                .of("leader")
                .lasting(Duration::from_secs(3)..Duration::from_secs(4)),
            // This is shorter than an election, but makes clients send their requests again.
            Fault::pause()
                .of("leader")
                .lasting(Duration::from_millis(500)..Duration::from_secs(1)),
            // A random fault rarely hits a leader just after its election.
            Fault::isolate()
                .when("leading in term")
                .lasting(Duration::from_secs(2)..Duration::from_secs(3)),
            Fault::partition(),
            Fault::kill(),
            Fault::power_off().of_all(),
        ])
        .run(
            Duration::from_secs(seconds),
            workload(&history, store(&nodes)),
        )
        .await?;
    history.check().await
}

/// Repeats one fault until the history is invalid, and returns the explanation.
async fn find_bug(nodes: &Nodes, fault: &str) -> peer::Result<String> {
    let history = History::new().interval(Duration::from_millis(100));
    let is_invalid = async || matches!(history.verdict(), Verdict::Invalid(_));
    let until_found = async {
        tokio::select! {
            result = workload(&history, store(nodes)) => result,
            found = eventually(peer::UNLIMITED, is_invalid) => Ok(found?),
        }
    };

    let faults = format!("{fault}\n").repeat(MAX_FAULT_REPEATS);
    let schedule = format!("peer schedule 4\n{faults}end");
    let outcome = Nemesis::new(nodes)
        .role("leader", || leader(nodes))
        .schedule(schedule)
        .run(Duration::ZERO, until_found)
        .await;

    // The verdict decides, and not the nemesis, because on a slow machine some bugs show before the
    // first fault.
    match history.verdict() {
        Verdict::Invalid(why) => Ok(why),
        other => {
            Err(format!("the history is {other:?}, and the nemesis returned {outcome:?}").into())
        }
    }
}

/// Each counterexample shows the read whose reply is wrong.
const WRONG_READ: &str = "get → ";

/// Defines a test that plants `$bug`, and expects that `$fault` makes the history invalid, with an
/// explanation that contains `$explanation`.
#[rustfmt::skip]
macro_rules! planted {
    ($bug:ident, $fault:literal, $explanation:expr) => {
        #[peer_test(
            nodes = 3,
            network,
            disks,
            program = STORE,
            args = |node| arguments(node),
            ready = Ready::Line(READY),
            env = [("RAFT_BUG", stringify!($bug))],
            timetrap = "5m"
        )]
        async fn $bug(nodes: Nodes) -> peer::Result {
            let why = find_bug(&nodes, $fault).await?;
            assert!(why.contains($explanation), "{why}");
            Ok(())
        }
    };
}

planted!(stale_read, "isolate leader for 4s", WRONG_READ);
planted!(early_reply, "isolate leader for 3s", WRONG_READ);
planted!(no_fsync, "power_off all for 100ms", WRONG_READ);
planted!(applied_twice, "pause leader for 600ms", " times");
// The wait arms the trigger again only after its fault. Otherwise it would cut off the successor,
// whose write shows the bug.
planted!(
    endless_lease,
    "isolate it for 6s when \"leading in term\"\nisolate leader for 3s\nwait 1ms",
    WRONG_READ
);

#[init_per_suite]
async fn needs_networks() {
    support::needs::networks().await;
}

peer::main!();
