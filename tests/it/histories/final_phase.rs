//! The final phase of a workload: `History::finally`.

use std::cell::RefCell;
use std::future::{pending, ready};

use peer::history::{History, KeyValue, Log, Set};
use peer::prelude::*;
use support::histories::{explanation, reply};
use support::{DEADLINE, SHORT, run, says, sum, under_main};

#[peer_test]
async fn the_final_phase_reads_every_key_through_every_client() -> peer::Result {
    let history = History::<Set<u64>>::new();
    history.client(0).add("a", 1, reply(())).await;
    history.client(0).add("b", 2, ready(Err("reset"))).await;
    history.client(0).add("b", 3, reply(())).await;

    // Each attempt is the rank of its client, followed by the key.
    let attempts = RefCell::new(Vec::new());
    let read = async |rank: usize, key: &str| {
        let mut attempts = attempts.borrow_mut();
        attempts.push(format!("{rank}{key}"));
        let attempts_of_2a = attempts.iter().filter(|attempt| *attempt == "2a").count();
        match (rank, key) {
            (2, _) if attempts_of_2a < 3 => Err("starting"),
            (0, "b") => Ok(vec![]),
            (_, "a") => Ok(vec![1]),
            _ => Ok(vec![3]),
        }
    };
    history
        .finally(3, async |client, key| {
            client.read(key, read(client.rank(), key)).await
        })
        .await?;

    let mut attempts = attempts.into_inner();
    attempts.sort();
    assert_eq!(attempts.join(" "), "0a 0b 0b 1a 1b 1b 2a 2a 2a 2b 2b");

    let lines = explanation(&history);
    says(&lines[0], &["\"b\""]);
    says(
        lines[2..].join("\n"),
        &["client 0 add 3", "client 0 read → []", "read → [3]"],
    );

    let file = priv_dir()?.join("saved");
    history.save(&file)?;
    assert_eq!(explanation(&History::<Set<u64>>::load(&file)?), lines);
    Ok(())
}

#[peer_test]
async fn replicas_that_differ_in_an_unacknowledged_element_are_found() -> peer::Result {
    let history = History::<Set<u64>>::new();
    history.client(0).add("s", 1, reply(())).await;
    history.client(0).add("s", 2, ready(Err("reset"))).await;

    let replicas = [vec![1], vec![1, 2]];
    history
        .finally(2, async |client, key| {
            let elements = replicas[client.rank()].clone();
            client.read(key, reply(elements)).await
        })
        .await?;

    says(
        explanation(&history).join("\n"),
        &["client 1 read → [1, 2]", "client 0 read → [1]"],
    );
    Ok(())
}

#[peer_test]
async fn the_final_phase_names_each_client_that_cannot_read() {
    let history = History::<Log<u64>>::new().timeout(DEADLINE).recovery(SHORT);
    history.client(0).append("orders", 7, reply(0)).await;
    let phase = history.finally(4, async |client, key| match client.rank() {
        0 => client.read(key, reply(vec![(0, 7)])).await,
        1 => client.read(key, ready(Err("no such stream"))).await,
        2 => client.read("another key", reply(vec![])).await,
        _ => pending().await,
    });

    let failure = phase.await.unwrap_err().to_string();
    says(
        &failure,
        &[
            "client 1 could not read the key \"orders\"",
            "no such stream",
            "client 2",
            "no read",
            "client 3",
            "raise `History::recovery`",
        ],
    );
    assert!(!failure.contains("client 0"), "{failure}");

    let without_clients = history.finally(0, async |_, _| {}).await;
    says(without_clients.unwrap_err(), &["at least one client"]);
}

#[peer_test(nodes = 3)]
async fn the_final_phase_heals_faults_but_starts_no_stopped_node(nodes: Nodes) -> peer::Result {
    nodes[0].kill().await?;
    nodes[1].pause().await?;
    nodes[2].stop().await?;

    let history = History::<KeyValue>::new();
    history.finally(1, async |_, _| {}).await?;

    for node in &nodes[..2] {
        assert_eq!(node.call(sum, (vec![1, 2],)).await?, 3);
    }
    assert!(nodes[2].call(sum, (vec![],)).await.is_err());
    Ok(())
}

#[peer_test(weight = 2)]
async fn the_final_phase_names_a_killed_node_whose_name_is_in_use() {
    let ran = run(&mut under_main!("replaces_a_killed_node")).passed();
    ran.says(&["`finally` did not restart `replaced", "name is in use"]);
}
