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

fn arguments(node: &peer::Member) -> Vec<String> {
    let members = node.all().map(|member| member.addr(7000).to_string());
    [node.rank().to_string(), node.addr(8000).to_string()]
        .into_iter()
        .chain(members)
        .collect()
}

fn store(nodes: &Nodes) -> Cluster {
    Cluster(nodes.iter().map(|node| node.addr(8000)).collect())
}

async fn leader(nodes: &Nodes) -> std::io::Result<&Peer> {
    Ok(&nodes[store(nodes).leader().await?])
}

async fn workload(history: &History<KeyValue>, store: Cluster) -> peer::Result {
    let clients = history.clients(5, async |client| {
        let (key, value) = (client.key(), format!("[{}]", client.unique()));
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
    let seconds = std::env::var("NEMESIS_SECONDS").map_or(Ok(20), |seconds| seconds.parse())?;
    let history = History::new().interval(Duration::from_millis(100));
    Nemesis::new(&nodes)
        .role("leader", || leader(&nodes))
        .faults([
            // Longer than an election, and shorter than one.
            Fault::isolate()
                .of("leader")
                .lasting(Duration::from_secs(3)..Duration::from_secs(4)),
            Fault::pause()
                .of("leader")
                .lasting(Duration::from_millis(500)..Duration::from_secs(1)),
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
    let schedule = format!("peer schedule 4\n{}end", format!("{fault}\n").repeat(25));
    let ran = Nemesis::new(nodes)
        .role("leader", || leader(nodes))
        .schedule(schedule)
        .run(Duration::ZERO, until_found)
        .await;
    match history.verdict() {
        // On a slow machine, some bugs show before the first fault.
        Verdict::Invalid(why) => Ok(why),
        other => Err(format!("the history is {other:?}, and the nemesis returned {ran:?}").into()),
    }
}

/// Each counterexample shows the read whose reply is wrong.
const READ: &str = "get → ";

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

planted!(stale_read, "isolate leader for 4s", READ);
planted!(early_reply, "isolate leader for 3s", READ);
planted!(no_fsync, "power_off all for 100ms", READ);
planted!(applied_twice, "pause leader for 600ms", " times");
// The wait arms the trigger again only after its fault. Otherwise it would cut off the successor,
// whose write shows the bug.
planted!(
    endless_lease,
    "isolate it for 6s when \"leading in term\"\nisolate leader for 3s\nwait 1ms",
    READ
);

#[init_per_suite]
async fn needs_networks() -> peer::Result {
    support::network::require().await
}

peer::main!();
