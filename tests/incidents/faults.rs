//! Incidents under a nemesis, and histories outside a `#[peer_test]`.

use std::cell::Cell;
use std::future::{pending, ready};

use peer::history::{History, Lists, Registers, Step, Verdict};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::outcomes::assert_crash_under_nemesis;
use support::{DEADLINE, SHORT, driven, run, says, wording};

use crate::servers::sh;
use crate::strict::{is_silent, panic_in_background};

fn playing<'a>(nodes: &[Peer], steps: &str) -> Nemesis<'a> {
    Nemesis::new(nodes).schedule(format!("peer schedule 3\n{steps}\nend"))
}

fn reply<T>(value: T) -> impl Future<Output = Result<T, String>> {
    ready(Ok(value))
}

#[peer_test(nodes = 2, strict)]
#[ignore = "other tests run it"]
async fn panic_under_faults(nodes: Nodes) -> peer::Result {
    let workload = async {
        // The nemesis also has to notice a panic that comes before its first look.
        peer::block_on(nodes[0].call(panic_in_background, ()))?;
        pending().await
    };
    playing(&nodes, "pause 1 for 1h")
        .run(Duration::ZERO, workload)
        .await
}

#[peer_test]
fn a_strict_nemesis_stops_at_the_first_panic() {
    run(&mut driven!("panic_under_faults")).failed().says(&[
        "the nemesis failed",
        "tests/incidents/strict.rs",
        &peer::Warning::hint(&[peer::Warning::Panic]),
    ]);
}

#[peer_test(nodes = 1, strict)]
async fn a_strict_nemesis_judges_a_traceback_by_its_last_line(nodes: Nodes) -> peer::Result {
    let echo = ct_peer!(sh("exec cat").input(Input::Fed)).await?;
    let workload = async {
        for last in ["KeyboardInterrupt", "ValueError: no leader"] {
            let frames = ["  File \"kv.py\", line 2, in _bootstrap_inner"; 20];
            for line in ["Traceback (most recent call last):"]
                .into_iter()
                .chain(frames)
                .chain([last])
            {
                echo.input(format!("{line}\n"))?;
                echo.next_line().await?;
            }
        }
        pending().await
    };
    let nemesis = playing(&[echo.clone(), nodes[0].clone()], "pause 1 for 1h");
    says(
        nemesis.run(Duration::ZERO, workload).await.unwrap_err(),
        &["ValueError: no leader"],
    );
    peer::allow(peer::Warning::Panic);
    Ok(())
}

#[peer_test(crashes = "ignore")]
async fn a_node_that_leaves_must_not_crash() -> peer::Result {
    let node = ct_peer!(
        sh("trap 'kill -SEGV $$' HUP; echo up; while :; do read -r _; done")
            .input(Input::Fed)
            .ready(Ready::Line("up"))
    )
    .await?;
    let leave = Fault::custom(
        "leave",
        async |node| Ok(node.signal(Signal::Hup)?),
        async |_| Ok(()),
    )
    .stops_node();
    let failure = playing(std::slice::from_ref(&node), "custom leave 0 for 0s")
        .faults([leave])
        .run(Duration::ZERO, pending())
        .await;
    assert_crash_under_nemesis(&failure.unwrap_err(), &node, &Reason::Killed(11));
    Ok(())
}

/// Runs a nemesis on a store that refuses writes after its restart, and also reads if
/// `answers_reads` is false.
async fn broken_by_a_kill(answers_reads: bool) -> peer::Result<String> {
    let nodes = [ct_peer!().await?];
    let (history, first) = (History::<Registers<u64>>::new(), nodes[0].os_pid());
    history.client(0).write("x", 1, reply(())).await;
    let workload = history.clients(1, async |client| {
        let served = |is_served| {
            ready(if is_served || nodes[0].os_pid() == first {
                Ok(())
            } else {
                Err("read-only")
            })
        };
        client.write("x", 1, served(false)).await;
        client
            .read("x", async { served(answers_reads).await.map(|()| Some(1)) })
            .await;
    });
    let nemesis = playing(&nodes, "kill 0 for 1ms").recovery(5 * SHORT);
    let failure = nemesis.run(Duration::ZERO, workload).await.unwrap_err();
    history.check().await?;
    Ok(failure.to_string())
}

#[tokio::test]
async fn a_plain_test_requires_recovery() -> peer::Result {
    says(
        broken_by_a_kill(false).await?,
        &[wording::NO_SUCCESS, "`kill 0 for 1ms`"],
    );
    Ok(())
}

#[peer_test]
async fn a_store_that_accepts_no_change_has_not_recovered() -> peer::Result {
    says(
        broken_by_a_kill(true).await?,
        &["answered reads, but accepted no change", "read-only"],
    );
    Ok(())
}

#[tokio::test]
#[ignore = "other tests run it"]
async fn plain_history() -> peer::Result {
    let (node, history) = (
        ct_peer!().await?,
        History::<Registers<u64>>::new().recovery(DEADLINE),
    );
    history.client(0).write("x", 1, reply(())).await;
    // A plain test has no attribute for repetitions, so it may run several nemeses.
    for _ in 0..2 {
        playing(std::slice::from_ref(&node), "pause 0 for 1ms")
            .run(Duration::ZERO, pending())
            .await?;
    }
    node.kill().await?;
    let read = async || node.call(support::sum, (vec![1],)).await.map(Some);
    history
        .finally(1, async |client, key| client.read(key, read()).await)
        .await?;
    if std::env::var_os("CHECKS").is_some() {
        history.check().await
    } else {
        Ok(())
    }
}

#[peer_test]
fn a_plain_test_heals_its_peers_and_must_check_its_history() {
    is_silent(&run(driven!("plain_history").env("CHECKS", "1")));
    run(&mut driven!("plain_history"))
        .passed()
        .says(&[&WarningMessage::UncheckedHistory {
            was_checked_before: false,
        }
        .to_string()]);
}

#[peer_test]
async fn the_final_phase_reads_again_after_a_part_of_an_unknown_transaction() -> peer::Result {
    for is_torn in [true, false] {
        let (history, count) = (History::<Lists>::new(), Cell::new(0));
        let append = |key: &str, value| Step::Append(key.to_owned(), value);
        history
            .client(0)
            .transact(&[append("a", 1)], ready(Ok(Vec::new())))
            .await;
        history
            .client(0)
            .transact(
                &[append("a", 2), append("b", 3)],
                ready(Err("reset".into())),
            )
            .await;
        // The commit falls between the first two reads, or its part in `a` is lost.
        let list = |key: &str| match (key, count.replace(count.get() + 1)) {
            ("b", _) => vec![3],
            (_, earlier) => (1..=if is_torn || earlier == 0 { 1 } else { 2 }).collect(),
        };
        history
            .finally(1, async |client, key| {
                client
                    .transact(&[Step::Read(key.to_owned())], ready(Ok(vec![list(key)])))
                    .await
            })
            .await?;
        assert_eq!(
            (
                count.get(),
                matches!(history.verdict(), Verdict::Invalid(_))
            ),
            (3, is_torn)
        );
    }
    Ok(())
}
