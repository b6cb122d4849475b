//! Clients that stop succeeding while no fault is in effect, after the cluster had recovered.

use std::cell::Cell;
use std::future::{pending, ready};
use std::process::Command;

use peer::history::{History, Registers};
use peer::prelude::*;
use support::histories::reply;
use support::outcomes::assert_stall;
use support::schedules::playing;
use support::{run, says, under_main, until};

const RECOVERY: Duration = Duration::from_secs(2);

/// The second fault is what the default faults make of a role.
const PAUSE_THEN_KILL: &str = "pause 0 for 1ms\nkill 0 for 2ms where leader is 0";

/// A cluster that loses its leader when the second fault is due. By then, the clients have made
/// all the progress that the nemesis requires after the first fault.
#[derive(Default)]
struct Leadership {
    lookups: Cell<usize>,
}

impl Leadership {
    fn look_up<'a>(&self, nodes: &'a [Peer]) -> Option<&'a Peer> {
        self.lookups.update(|count| count + 1);
        (!self.is_lost()).then_some(&nodes[0])
    }

    fn is_lost(&self) -> bool {
        self.lookups.get() > 1
    }
}

#[peer_test(nodes = 1, strict, allow = ["fault"])]
async fn a_deadlock_fails_a_strict_test_before_a_kill_ends_it(nodes: Nodes) {
    let first_pid = nodes[0].os_pid();
    let leadership = Leadership::default();
    let history = History::<Registers<u64>>::new().timeout(peer::UNLIMITED);
    let workload = history.clients(1, async |client| {
        let read = async {
            if leadership.is_lost() {
                until("the kill", async || nodes[0].os_pid() != first_pid).await;
            }
            Ok::<_, String>(None)
        };
        client.read("x", read).await;
    });
    let nemesis = playing(&nodes, PAUSE_THEN_KILL)
        .role("leader", || ready(leadership.look_up(&nodes)))
        .recovery(RECOVERY);

    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(&failure, &["after `pause 0 for 1ms", "Warning::History"]);
    assert_eq!(nodes[0].os_pid(), first_pid, "the node was killed");
}

#[peer_test(nodes = 1, strict)]
async fn writes_that_hang_after_the_last_recovery_fail_a_strict_test(nodes: Nodes) {
    let writes_left = Cell::new(usize::MAX);
    let history = History::<Registers<u64>>::new()
        .timeout(peer::UNLIMITED)
        .interval(Duration::from_millis(30));
    let workload = history.clients(2, async |client| {
        if client.rank() == 0 {
            client.read("x", reply(None)).await;
        } else if let Some(left) = writes_left.get().checked_sub(1) {
            writes_left.set(left);
            client.write("y", 1, reply(())).await;
        } else {
            client.write("y", 2, pending::<Result<_, String>>()).await;
        }
    });
    let before_the_fault = || {
        writes_left.update(|left| left.min(2));
        ready(nodes.first())
    };
    let nemesis = playing(&nodes, "pause leader for 1ms")
        .role("leader", before_the_fault)
        .recovery(RECOVERY);

    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(
        &failure,
        &["no change", "`pause leader for 1ms`", "write 2"],
    );
}

#[peer_test(nodes = 1, allow = ["history"])]
async fn a_stall_names_the_fault_after_which_it_began(nodes: Nodes) {
    let leadership = Leadership::default();
    let history = History::<Registers<u64>>::new();
    let workload = history.clients(1, async |client| {
        let answer = if leadership.is_lost() {
            Err("no leader")
        } else {
            Ok(None)
        };
        client.read("x", ready(answer)).await;
    });
    let nemesis = playing(&nodes, PAUSE_THEN_KILL)
        .role("leader", || ready(leadership.look_up(&nodes)))
        .recovery(RECOVERY);

    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    assert_stall(&failure, &["`kill 0 for 2ms", "after `pause 0 for 1ms"]);
}

#[peer_test(nodes = 2, strict)]
async fn a_fault_waits_for_an_outage_to_end_and_then_finds_its_role(nodes: Nodes) -> peer::Result {
    const ERRORS_OF_ELECTION: usize = 8;

    let first_pids = [nodes[0].os_pid(), nodes[1].os_pid()];
    let has_election_begun = Cell::new(false);
    let errors = Cell::new(0);
    let history = History::<Registers<u64>>::new();
    history.client(0).write("y", 1, reply(())).await;
    let workload = history.clients(1, async |client| {
        let answer = if has_election_begun.get() && errors.get() < ERRORS_OF_ELECTION {
            errors.update(|count| count + 1);
            Err("no leader")
        } else {
            Ok(None)
        };
        client.read("x", ready(answer)).await;
    });

    // The first lookup begins the election, and ends with the old leader amid the clients' errors.
    let look_up_leader = || {
        has_election_begun.set(true);
        ready(match errors.get() {
            0..4 => None,
            4..ERRORS_OF_ELECTION => Some(&nodes[0]),
            _ => Some(&nodes[1]),
        })
    };
    playing(&nodes, "kill leader for 1ms")
        .role("leader", look_up_leader)
        .run(Duration::ZERO, workload)
        .await?;

    assert_eq!(nodes[0].os_pid(), first_pids[0]);
    assert_ne!(nodes[1].os_pid(), first_pids[1]);
    history.check().await
}

#[peer_test]
async fn an_outage_is_a_warning() {
    let report = run(&mut under_main!("hangs_until_its_kill"))
        .passed()
        .text();
    says(&report, &["warning (history)", "before the first fault"]);
}

/// Runs a strict subject, which must pass, and returns its notes.
fn notes_of(mut subject: Command) -> Vec<String> {
    let report = run(&mut subject).passed().text();
    let notes = report
        .lines()
        .filter(|line| line.contains("note (history)"));
    notes.map(str::to_owned).collect()
}

#[track_caller]
fn assert_only_note(subject: Command, parts: &[&str]) {
    let notes = notes_of(subject);
    assert_eq!(notes.len(), 1, "{notes:?}");
    says(&notes[0], parts);
}

#[peer_test]
async fn a_hang_of_only_the_reads_is_a_note() {
    assert_only_note(
        under_main!("reads_hang_until_the_kill"),
        &[": all reads had no success", "deadlock"],
    );
}

#[peer_test]
async fn the_wait_for_a_partial_outage_does_not_count_against_the_timetrap() {
    run(&mut under_main!("gets_back_the_time_of_a_wait")).passed();
}

#[peer_test]
async fn a_hang_of_only_one_client_is_a_note() {
    assert_only_note(
        under_main!("one_client_hangs_until_the_kill"),
        &[": the requests of client 1 had", "deadlock"],
    );
}

#[peer_test]
async fn a_hang_of_only_the_writes_of_one_client_is_a_note() {
    assert_only_note(
        under_main!("the_writes_of_one_client_hang_until_the_kill"),
        &[": the changes of client 1 had", "deadlock"],
    );
}

#[peer_test]
async fn a_request_that_has_hung_since_the_last_fault_is_a_note() {
    assert_only_note(
        under_main!("one_request_hangs_until_the_kill"),
        &[": the requests of client 1 had", "`custom poke 0 for 1ms`"],
    );
}

#[peer_test]
async fn a_client_that_catches_up_and_a_rare_read_that_fails_get_no_note() {
    let notes = notes_of(under_main!("a_client_catches_up_and_another_reads_seldom"));
    assert!(notes.is_empty(), "{notes:?}");
}
