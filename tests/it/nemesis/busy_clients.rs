//! The settings `client_retries` and `client_returns`, and the rounds that have them.

use std::cell::{Cell, RefCell};
use std::future::{pending, ready};
use std::time::Instant;

use peer::history::{History, Registers};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use support::campaigns::summary;
use support::dumps::dumping;
use support::histories::{OneWrite, reply};
use support::schedules::{idle_fault, playing};
use support::{Folder, run, says, under_main, until};

use super::failed_run::{ALWAYS_FAILED, FailedRun};

/// The shortest rest of a client after an error.
const REST: Duration = Duration::from_millis(100);

/// Runs `clients` under `nemesis` until `script` has ended.
async fn run_with(
    nemesis: Nemesis<'_>,
    clients: impl Future<Output = peer::Result>,
    script: impl Future<Output = peer::Result>,
) -> peer::Result {
    let workload = async {
        // The nemesis begins after the first poll of its workload.
        tokio::task::yield_now().await;
        tokio::select! {
            result = clients => result,
            result = script => result,
        }
    };
    nemesis.run(Duration::ZERO, workload).await
}

/// Asserts that the only client returns to its write after `change`, and not before.
async fn returns_after(
    nemesis: Nemesis<'_>,
    change: impl Future<Output = peer::Result>,
) -> peer::Result {
    let history = OneWrite::history();
    let writer = OneWrite::default();
    let clients = history.clients(1, async |client| writer.round(&client).await);
    let script = async {
        until("newer keys", async || writer.has_moved_on()).await;
        assert!(!writer.has_returned());

        change.await?;
        until("the written key", async || writer.has_returned()).await;
        Ok(())
    };

    run_with(nemesis, clients, script).await?;
    history.check().await
}

#[peer_test(nodes = 2)]
async fn clients_return_when_a_role_moves_without_a_fault(nodes: Nodes) -> peer::Result {
    let leader = Cell::new(0);
    let nemesis = playing(&nodes, "client_returns 12\nwait 1h")
        .role("leader", || ready(nodes.get(leader.get())));
    let change = async {
        leader.set(1);
        Ok(())
    };
    returns_after(nemesis, change).await
}

#[peer_test(nodes = 2)]
async fn clients_return_when_the_workload_restarts_a_node(nodes: Nodes) -> peer::Result {
    let nemesis = playing(&nodes, "client_returns 12\nwait 1h");
    let change = async {
        nodes[1].restart().await?;
        Ok(())
    };
    returns_after(nemesis, change).await
}

#[peer_test(nodes = 1, allow = ["history"])]
async fn a_client_returns_when_it_succeeds_after_an_outage(nodes: Nodes) -> peer::Result {
    let history = OneWrite::history();
    let writer = OneWrite::default();
    let errors = Cell::new(0);
    let clients = history.clients(1, async |client| {
        if writer.has_moved_on() && errors.get() < 2 {
            errors.set(errors.get() + 1);
            client.read("x", ready(Err("no leader"))).await;
        } else {
            writer.round(&client).await;
        }
    });
    let script = async {
        until("the written key", async || writer.has_returned()).await;
        Ok(())
    };

    let nemesis = playing(&nodes, "client_retries 1\nclient_returns 12\nwait 1h");
    run_with(nemesis, clients, script).await
}

/// An attempt of a client that always fails.
struct Attempt {
    at: Instant,
    /// How many rounds a client without errors had made by then.
    healthy_rounds: usize,
}

/// The rounds of the healthy client measure the pauses of the other one, since a slow machine
/// delays both alike. A rest would take ten such rounds.
#[peer_test(nodes = 2, allow = ["history"])]
async fn a_client_retries_quickly_then_rests_until_a_role_moves(nodes: Nodes) -> peer::Result {
    const RETRIES: usize = 5;

    let history = History::<Registers<u64>>::new();
    let healthy_rounds = Cell::new(0);
    let attempts = RefCell::new(Vec::new());
    let clients = history.clients(2, async |client| {
        if client.rank() == 0 {
            healthy_rounds.set(healthy_rounds.get() + 1);
            client.read("x", reply(None)).await;
        } else {
            attempts.borrow_mut().push(Attempt {
                at: Instant::now(),
                healthy_rounds: healthy_rounds.get(),
            });
            client.read("x", ready(Err("refused"))).await;
        }
    });

    // The role moves during the second rest.
    let moved_in_round = Cell::new(None);
    let find_leader = || {
        let has_moved = attempts.borrow().len() > RETRIES + 1;
        if has_moved && moved_in_round.get().is_none() {
            moved_in_round.set(Some(healthy_rounds.get()));
        }
        ready(nodes.get(usize::from(has_moved)))
    };
    let script = async {
        let is_over =
            async || moved_in_round.get().is_some() && attempts.borrow().len() > RETRIES + 2;
        until("an attempt after the second rest", is_over).await;
        Ok(())
    };
    let nemesis =
        playing(&nodes, &format!("client_retries {RETRIES}\nwait 1h")).role("leader", find_leader);
    run_with(nemesis, clients, script).await?;

    let attempts = attempts.take();
    assert!(attempts[RETRIES].healthy_rounds <= 4 * RETRIES);
    assert!(attempts[RETRIES + 1].at - attempts[RETRIES].at >= REST);
    assert!(attempts[RETRIES + 2].healthy_rounds <= moved_in_round.get().unwrap() + 4);
    Ok(())
}

#[peer_test(nodes = 1, allow = ["history"])]
async fn a_client_rests_while_nothing_succeeds(nodes: Nodes) -> peer::Result {
    let history = History::<Registers<u64>>::new().interval(Duration::ZERO);
    let clients = history.clients(1, async |client| {
        client.write("x", 1, ready(Err("refused"))).await;
    });
    let script = async {
        until("two attempts", async || history.operations().len() >= 2).await;
        Ok(())
    };
    let nemesis = playing(&nodes, "client_retries 1000\nwait 1h");
    run_with(nemesis, clients, script).await?;

    let attempts = history.operations();
    assert!(attempts[1].begin - attempts[0].end >= REST);
    Ok(())
}

#[peer_test(nodes = 1, allow = ["history"])]
async fn roles_are_not_watched_beside_a_custom_fault(nodes: Nodes) -> peer::Result {
    let _history = History::<Registers<u64>>::new();
    let lookups = Cell::new(0);
    let find_leader = || {
        lookups.set(lookups.get() + 1);
        ready(nodes.first())
    };
    playing(&nodes, "client_returns 12\ncustom leave leader for 1ms")
        .faults([idle_fault("leave")])
        .role("leader", find_leader)
        .run(Duration::ZERO, pending())
        .await?;

    assert_eq!(lookups.get(), 1);
    Ok(())
}

#[peer_test(weight = 2)]
async fn busy_clients_go_from_a_seed_into_the_regression_test() -> peer::Result {
    let mut subject = under_main!("needs_busy_clients");
    run(subject.env("PEER_SEED", "5000000000000000")).passed();

    subject.env("PEER_SEED", "6000000000000000");
    let failed = FailedRun::of(subject.env("PEER_SHRINK", "10m"));
    failed.ran.says(&["shrunk to 1 fault", ALWAYS_FAILED]);

    // The first string literal of the suggested regression test is its schedule.
    let regression_test = failed.read("regression.txt");
    let schedule = regression_test.split('"').nth(1).unwrap();
    says(schedule, &["peer schedule 7", "client_returns 12"]);

    let file = priv_dir()?.join("schedule.txt");
    std::fs::write(&file, schedule)?;
    let replayed = FailedRun::of(under_main!("needs_busy_clients").env("PEER_NEMESIS", &file));
    replayed.ran.says(&["a stale read"]);
    Ok(())
}

#[peer_test]
async fn a_campaign_has_rounds_with_busy_clients() {
    let folder = Folder::new();
    let mut subject = dumping(under_main!("needs_a_busy_round"), &folder);
    subject
        .env("PEER_CAMPAIGN", "20s")
        .env("PEER_SHRINK", "off")
        .env("PEER_SEED", "7")
        .env("PEER_JOBS", "1")
        .env("XDG_RUNTIME_DIR", folder.path(""));
    run(&mut subject).failed();

    let (_, summary) = summary(&folder).unwrap();
    says(&summary["findings"][0]["cause"], &["a stale read"]);
}
