//! The clients of a workload: their keys, their state and their transactions.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::future::pending;

use peer::history::{
    Client, Custom, History, Isolation, KeyValue, Lists, Outcome, RequestError, Step, Verdict,
};
use peer::prelude::*;
use support::histories::{explanation, reply};
use support::schedules::playing;
use support::{says, until};

async fn run_until(workload: impl Future<Output = peer::Result>, is_done: impl Fn() -> bool) {
    tokio::select! {
        ended = workload => panic!("the workload ended: {ended:?}"),
        () = until("enough operations", async || is_done()) => {}
    }
}

/// Only the revisit after a fault goes through the old keys from the newest to the oldest.
#[peer_test(nodes = 1)]
async fn old_keys_are_revisited_after_a_fault(nodes: Nodes) -> peer::Result {
    // 100 successes use up 50 keys.
    let history = History::<KeyValue>::new().successes_per_key(2);
    for _ in 0..100 {
        history.client(0).append("x", "a", reply(())).await;
    }
    playing(&nodes, "pause 0 for 1ms")
        .run(Duration::ZERO, pending())
        .await?;

    let mut old_keys = Vec::new();
    for _ in 0..1000 {
        let key = history.client(0).key();
        let (_, number) = key.split_once('-').unwrap();
        let number: usize = number.parse()?;
        if number < 50 {
            old_keys.push(number);
        }
    }
    old_keys.truncate(50);
    assert_eq!(old_keys, Vec::from_iter((0..50).rev()));
    Ok(())
}

#[peer_test]
async fn each_client_keeps_its_state() -> peer::Result {
    let history = History::<Custom<usize, ()>>::new().interval(Duration::ZERO);
    let round = async |client: Client<_>, count: &mut usize| {
        *count += 1;
        client.call("", *count, reply(())).await;
    };
    let inputs_of = |rank| -> Vec<_> {
        history
            .operations()
            .iter()
            .filter(|operation| operation.client == rank)
            .map(|operation| operation.input)
            .collect()
    };

    let workload = history.clients_with(2, |rank| 100 * rank, round);
    run_until(workload, || {
        inputs_of(0).len() >= 3 && inputs_of(1).len() >= 3
    })
    .await;
    assert_eq!(inputs_of(0)[..3], [1, 2, 3]);
    assert_eq!(inputs_of(1)[..3], [101, 102, 103]);

    says(history.check().await.unwrap_err(), &["`check_with`"]);
    history.check_with(|_| Ok(()))
}

/// This only has to compile: a workload whose round is `Send` can run in a task of its own.
fn _spawn_a_workload(history: History<KeyValue>) {
    tokio::spawn(async move {
        history
            .clients(1, async |client| {
                client.get("x", reply(String::new())).await;
            })
            .await
    });
}

/// A store of lists that executes one transaction at a time.
#[derive(Default)]
struct SerialStore(RefCell<HashMap<String, Vec<u64>>>);

impl SerialStore {
    /// Returns the lists that the transaction has read.
    fn execute(&self, steps: &[Step]) -> Vec<Vec<u64>> {
        let mut lists = self.0.borrow_mut();
        let mut reads = Vec::new();
        for step in steps {
            let list = lists.entry(step.key().to_owned()).or_default();
            match step {
                Step::Read(_) => reads.push(list.clone()),
                Step::Append(_, value) => list.push(*value),
            }
        }
        reads
    }

    fn lose_all_data(&self) {
        self.0.borrow_mut().clear();
    }
}

#[peer_test]
async fn transactions_are_generated_recorded_and_read_at_the_end() -> peer::Result {
    const ABORTED: usize = 5;
    const INTERRUPTED: usize = 6;

    let history = History::<Lists>::new()
        .isolation(Isolation::StrictSerializable)
        .interval(Duration::ZERO);
    let store = SerialStore::default();
    let requests = Cell::new(0);
    let workload = history.clients(4, async |client| {
        let steps = client.steps(2..=4);
        let request = async {
            let index = requests.get();
            requests.set(index + 1);
            match index {
                ABORTED => Err(RequestError::aborted("conflict")),
                INTERRUPTED => Err(std::io::Error::other("reset").into()),
                _ => Ok(store.execute(&steps)),
            }
        };
        client.transact(&steps, request).await;
    });
    run_until(workload, || requests.get() > 200).await;

    let operations = history.operations();
    assert!(matches!(operations[ABORTED].outcome, Outcome::Fail(_)));
    assert!(matches!(
        operations[INTERRUPTED].outcome,
        Outcome::Unknown(_)
    ));
    let lengths: BTreeSet<_> = operations
        .iter()
        .map(|operation| operation.input.len())
        .collect();
    assert_eq!(lengths, BTreeSet::from([2, 3, 4]));

    let read = async |client: Client<Lists>, key: &str| {
        let steps = [Step::Read(key.to_owned())];
        let request = async { Ok(store.execute(&steps)) };
        client.transact(&steps, request).await
    };
    history.finally(1, read).await?;
    assert_eq!(history.verdict(), Verdict::Valid);

    store.lose_all_data();
    history.finally(1, read).await?;
    says(
        &explanation(&history)[0],
        &["violates durability: lost append"],
    );
    Ok(())
}
