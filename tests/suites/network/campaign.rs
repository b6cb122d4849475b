//! Tests that run in campaigns.

use std::future::{pending, ready};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use peer::history::{History, Registers};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use tokio::sync::Barrier;

fn brief<'a>(nodes: &[Peer]) -> Nemesis<'a> {
    let brief = Duration::from_millis(1)..Duration::from_millis(4);
    Nemesis::new(nodes).lasting(brief.clone()).gaps(brief)
}

#[remote]
fn panic_in_a_thread(is_gap: bool) {
    let panics = move || match is_gap {
        true => panic!("the log has a gap"),
        false => panic!("two leaders"),
    };
    std::thread::spawn(panics).join().unwrap_err();
}

/// The first two rounds need each other. Three later ones fail, with two causes, and then a skip
/// ends the campaign.
#[peer_test(nodes = 2, strict)]
#[ignore = "other tests run it"]
async fn two_causes(nodes: Nodes) -> peer::Result {
    static BEGUN: AtomicUsize = AtomicUsize::new(0);
    static BOTH: LazyLock<Barrier> = LazyLock::new(|| Barrier::new(2));
    let round = BEGUN.fetch_add(1, Ordering::Relaxed);
    if round > 5 {
        skip("enough");
    }
    priv_dir()?;
    if (2..5).contains(&round) {
        nodes[round % 2]
            .call(panic_in_a_thread, (round != 4,))
            .await?;
    }
    brief(&nodes)
        .role("leader", || ready(nodes.first()))
        .run(Duration::ZERO, pending())
        .await?;
    if round < 2 {
        BOTH.wait().await;
    }
    Ok(())
}

/// Fails if the node is killed.
#[peer_test(nodes = 1)]
#[ignore = "other tests run it"]
async fn forgetful(nodes: Nodes) -> peer::Result {
    let before = nodes[0].os_pid();
    brief(&nodes).run(Duration::ZERO, pending()).await?;
    assert_eq!(nodes[0].os_pid(), before, "the data is lost");
    Ok(())
}

/// The first round fails, and no other run ends by itself.
#[peer_test(nodes = 1)]
#[ignore = "other tests run it"]
async fn stuck_after_a_finding(nodes: Nodes) -> peer::Result {
    static BEGUN: AtomicUsize = AtomicUsize::new(0);
    if BEGUN.fetch_add(1, Ordering::Relaxed) > 0 {
        pending::<()>().await;
    }
    brief(&nodes).run(Duration::ZERO, pending()).await?;
    Err("the data is lost".into())
}

/// Passes. Its node prints a line after each restart.
#[peer_test]
#[ignore = "other tests run it"]
async fn recovers() -> peer::Result {
    let script = "echo replaying 7 entries of the log; exec sleep 1000";
    let node =
        ct_peer!({ program: ("sh", ["-c", script]), ready: Ready::Line("replaying") }).await?;
    brief(&[node])
        .faults([Fault::kill()])
        .run(Duration::from_millis(20), pending())
        .await
}

/// The first attempt fails before its nemesis. The history of the second round is vacuous, and the
/// third round skips.
#[peer_test(nodes = 1, retries = 1, strict)]
#[ignore = "other tests run it"]
async fn unlucky(nodes: Nodes) -> peer::Result {
    static BEGUN: AtomicUsize = AtomicUsize::new(0);
    let run = BEGUN.fetch_add(1, Ordering::Relaxed);
    assert!(run > 0, "the boot was slow");
    brief(&nodes).run(Duration::ZERO, pending()).await?;
    match run {
        1 => Ok(()),
        2 => History::<Registers<u64>>::new().check().await,
        _ => skip("enough"),
    }
}

#[peer_test(nodes = 1)]
#[ignore = "other tests run it"]
async fn fixed(nodes: Nodes) -> peer::Result {
    brief(&nodes)
        .schedule("peer schedule 1\nkill 0 for 1ms\nend")
        .run(Duration::ZERO, pending())
        .await
}

#[peer_test(repeat = 2)]
#[ignore = "other tests run it"]
async fn without_a_nemesis() {}
