//! Workloads, their final phase, and checks that a user writes.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::future::{pending, ready};

use peer::history::{
    Custom, History, Isolation, KeyValue, Lists, Log, Outcome, RequestError, Set, Step, Verdict,
};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::{DEADLINE, Folder, SHORT, run, says, sum, under_main, until};

use support::histories::{explanation, reply};

/// Runs a workload until `is_done`.
async fn running(workload: impl Future<Output = peer::Result>, is_done: impl Fn() -> bool) {
    tokio::select! {
        ended = workload => panic!("the workload ended: {ended:?}"),
        () = until("enough operations", async || is_done()) => {}
    }
}

#[peer_test]
async fn the_final_phase_reads_every_key_through_every_client() -> peer::Result {
    let history = History::<Set<u64>>::new();
    history.client(0).add("a", 1, reply(())).await;
    history.client(0).add("b", 2, ready(Err("reset"))).await;
    history.client(0).add("b", 3, reply(())).await;
    let attempts = RefCell::new(Vec::new());
    let read = async |rank: usize, key: &str| {
        attempts.borrow_mut().push(format!("{rank}{key}"));
        match (rank, key) {
            (2, _) if attempts.borrow().iter().filter(|it| *it == "2a").count() < 3 => {
                Err("starting")
            }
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
    attempts.borrow_mut().sort();
    assert_eq!(
        *attempts.borrow(),
        [
            "0a", "0b", "0b", "1a", "1b", "1b", "2a", "2a", "2a", "2b", "2b"
        ]
    );
    let lines = explanation(&history);
    says(&lines[0], &["\"b\""]);
    says(
        lines[2..].join("\n"),
        &["client 0 add 3", "client 0 read → []", "read → [3]"],
    );

    history.save(priv_dir()?.join("saved"))?;
    assert_eq!(
        explanation(&History::<Set<u64>>::load(priv_dir()?.join("saved"))?),
        explanation(&history)
    );
    Ok(())
}

#[peer_test]
async fn replicas_that_differ_in_an_unacknowledged_element_are_found() -> peer::Result {
    let history = History::<Set<u64>>::new();
    history.client(0).add("s", 1, reply(())).await;
    history.client(0).add("s", 2, ready(Err("reset"))).await;
    history
        .finally(2, async |client, key| {
            client
                .read(key, reply([1, 2][..=client.rank()].to_vec()))
                .await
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
        ],
    );
    says(&failure, &["raise `History::recovery`"]);
    assert!(!failure.contains("client 0"), "{failure}");
    says(
        history.finally(0, async |_, _| {}).await.unwrap_err(),
        &["at least one client"],
    );
}

#[peer_test(nodes = 3)]
async fn the_final_phase_heals_faults_but_starts_no_stopped_node(nodes: Nodes) -> peer::Result {
    nodes[0].kill().await?;
    nodes[1].pause().await?;
    nodes[2].stop().await?;
    History::<KeyValue>::new()
        .finally(1, async |_, _| {})
        .await?;
    for node in &nodes[..2] {
        assert_eq!(node.call(sum, (vec![1, 2],)).await?, 3);
    }
    assert!(nodes[2].call(sum, (vec![],)).await.is_err());
    Ok(())
}

#[peer_test(weight = 2)]
async fn the_final_phase_names_a_killed_node_whose_name_is_in_use() {
    run(&mut under_main!("replaces_a_killed_node"))
        .passed()
        .says(&["`finally` did not restart `replaced", "name is in use"]);
}

/// Only the revisit after a fault goes through the old keys from the newest to the oldest.
#[peer_test(nodes = 1)]
async fn old_keys_are_revisited_after_a_fault(nodes: Nodes) {
    let history = History::<KeyValue>::new().successes_per_key(2);
    for _ in 0..100 {
        history.client(0).append("x", "a", reply(())).await;
    }
    let nemesis = Nemesis::new(&nodes).schedule("peer schedule 1\npause 0 for 1ms\nend");
    nemesis.run(Duration::ZERO, pending()).await.unwrap();
    let numbers = (0..1000).map(|_| {
        history
            .client(0)
            .key()
            .split_once('-')
            .unwrap()
            .1
            .parse()
            .unwrap()
    });
    assert!(
        numbers
            .filter(|number: &usize| *number < 50)
            .take(50)
            .eq((0..50).rev())
    );
}

#[peer_test]
async fn each_client_keeps_its_state() -> peer::Result {
    let history = History::<Custom<usize, ()>>::new().interval(Duration::ZERO);
    let round = async |client: peer::history::Client<_>, count: &mut usize| {
        *count += 1;
        client.call("", *count, reply(())).await;
    };
    let inputs = |rank| -> Vec<_> {
        history
            .operations()
            .iter()
            .filter(|it| it.client == rank)
            .map(|it| it.input)
            .collect()
    };
    running(history.clients_with(2, |rank| 100 * rank, round), || {
        inputs(0).len() > 2 && inputs(1).len() > 2
    })
    .await;
    assert_eq!(
        (&inputs(0)[..3], &inputs(1)[..3]),
        (&[1, 2, 3][..], &[101, 102, 103][..])
    );
    says(history.check().await.unwrap_err(), &["`check_with`"]);
    history.check_with(|_| Ok(()))
}

/// A workload whose round is `Send` can run in a task of its own.
fn _spawn(history: History<KeyValue>) {
    tokio::spawn(async move {
        history
            .clients(1, async |client| {
                drop(client.get("x", reply(String::new())).await)
            })
            .await
    });
}

/// Executes transactions one at a time.
fn execute(store: &RefCell<HashMap<String, Vec<u64>>>, steps: &[Step]) -> Vec<Vec<u64>> {
    let (mut store, mut lists) = (store.borrow_mut(), Vec::new());
    for step in steps {
        let list = store.entry(step.key().to_owned()).or_default();
        match step {
            Step::Read(_) => lists.push(list.clone()),
            Step::Append(_, value) => list.push(*value),
        }
    }
    lists
}

#[peer_test]
async fn transactions_are_generated_recorded_and_read_at_the_end() -> peer::Result {
    let history = History::<Lists>::new()
        .isolation(Isolation::StrictSerializable)
        .interval(Duration::ZERO);
    let (store, rounds) = (RefCell::default(), Cell::new(0));
    let workload = history.clients(4, async |client| {
        let steps = client.steps(2..=4);
        let request = async {
            match rounds.replace(rounds.get() + 1) {
                5 => Err(RequestError::aborted("conflict")),
                6 => Err(std::io::Error::other("reset"))?,
                _ => Ok(execute(&store, &steps)),
            }
        };
        client.transact(&steps, request).await;
    });
    running(workload, || rounds.get() > 200).await;
    let all = history.operations();
    assert!(matches!(
        (&all[5].outcome, &all[6].outcome),
        (Outcome::Fail(_), Outcome::Unknown(_))
    ));
    assert_eq!(
        all.iter().map(|it| it.input.len()).collect::<BTreeSet<_>>(),
        BTreeSet::from([2, 3, 4])
    );

    let read = async |client: peer::history::Client<Lists>, key: &str| {
        let steps = [Step::Read(key.to_owned())];
        client
            .transact(&steps, async { Ok(execute(&store, &steps)) })
            .await
    };
    history.finally(1, read).await?;
    assert_eq!(history.verdict(), Verdict::Valid);
    store.borrow_mut().clear();
    history.finally(1, read).await?;
    says(
        &explanation(&history)[0],
        &["violates durability: lost append"],
    );
    Ok(())
}

#[peer_test]
async fn a_pass_names_stale_and_silent_clients() {
    let output = run(&mut under_main!("doubtful")).passed().text();
    says(
        &output,
        &["the last read of client 1 lacks 1 of the elements of key \"s\""],
    );
    says(&output, &["client 1 had no success", "refused"]);
    assert!(
        !output.contains("client 0") && !output.contains("client 2"),
        "{output}"
    );
}

#[peer_test(weight = 2)]
async fn an_own_counterexample_is_reported_with_the_seed_of_the_clients() {
    let fail = |seed: &str| {
        let folder = Folder::new();
        let output = run(dumping(under_main!("own_check"), &folder).env("PEER_SEED", seed))
            .failed()
            .text();
        let [(bundle, summary)] = bundles(&folder);
        let rows = &summary["counterexample"];
        assert_eq!(
            (&summary["violation"], &rows[0]["kind"], &rows[1]["kind"]),
            (&"odd reply".into(), &"ok".into(), &"wrong".into())
        );
        assert_eq!(summary["workloads"][0]["periods"][0]["ok"], 2);
        let numbers: Vec<String> = text(bundle.join("history.txt"))
            .lines()
            .map(|line| line.split_once("\"\"").unwrap().1.to_owned())
            .collect();
        (output, numbers)
    };
    let (output, numbers) = fail("");
    says(
        &output,
        &[
            "odd reply",
            "  even\n",
            "  odd\n",
            "repeats the random choices",
        ],
    );
    let seed: u64 = output
        .split_once("PEER_SEED=")
        .unwrap()
        .1
        .split(' ')
        .next()
        .unwrap()
        .parse()
        .unwrap();
    assert_eq!(fail(&seed.to_string()).1, numbers);
    assert_ne!(fail(&(seed + 1).to_string()).1, numbers);
}

#[peer_test]
async fn a_history_is_checked_although_its_test_failed_earlier() {
    let folder = Folder::new();
    let output = run(&mut dumping(under_main!("fails_before_its_check"), &folder))
        .failed()
        .text();
    let [(bundle, summary)] = bundles(&folder);
    let violation = summary["violation"].as_str().unwrap();
    let (_, failures) = output.split_once("\nfailures:\n").unwrap();
    for report in [
        failures.to_owned(),
        text(bundle.join("report.txt")),
        summary["cause"].as_str().unwrap().to_owned(),
    ] {
        let first_paragraph = report
            .split_once("`histories::workloads::fails_before_its_check`")
            .unwrap()
            .1
            .split("\n\n")
            .next()
            .unwrap();
        says(
            first_paragraph,
            &[
                "stalled",
                "`history.txt`, which is invalid so far",
                violation,
            ],
        );
        assert_eq!(report.matches(violation).count(), 1, "{report}");
    }
    says(violation, &["\"x\""]);
}
