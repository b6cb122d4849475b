//! Incidents while a nemesis runs.

use std::future::pending;

use peer::Warning;
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::outcomes::assert_crash_under_nemesis;
use support::victims::sh;
use support::{run, says, under_libtest};

#[peer_test]
fn a_strict_nemesis_stops_at_the_first_panic() {
    let ran = run(&mut under_libtest!("panic_under_faults")).failed();
    ran.says(&[
        "the nemesis failed",
        "tests/fixtures/under_libtest/crashes/strict.rs",
        &Warning::hint(&[Warning::Panic]),
    ]);
}

/// The lines of a long Python traceback that ends with `exception`.
fn traceback(exception: &str) -> Vec<&str> {
    let mut lines = vec!["Traceback (most recent call last):"];
    lines.extend(["  File \"kv.py\", line 2, in _bootstrap_inner"; 20]);
    lines.push(exception);
    lines
}

#[peer_test(nodes = 1, strict)]
async fn a_strict_nemesis_judges_a_traceback_by_its_last_line(nodes: Nodes) -> peer::Result {
    let echo = ct_peer!(sh("exec cat").input(Input::Fed)).await?;
    let workload = async {
        // The first exception is no incident.
        for exception in ["KeyboardInterrupt", "ValueError: no leader"] {
            for line in traceback(exception) {
                echo.input(format!("{line}\n"))?;
                echo.next_line().await?;
            }
        }
        pending().await
    };

    let result = Nemesis::new(&[echo.clone(), nodes[0].clone()])
        .schedule("peer schedule 3\npause 1 for 1h\nend")
        .run(Duration::ZERO, workload)
        .await;
    says(result.unwrap_err(), &["ValueError: no leader"]);
    peer::allow(Warning::Panic);
    Ok(())
}

#[peer_test(crashes = "ignore")]
async fn a_node_that_leaves_must_not_crash() -> peer::Result {
    let options = sh("trap 'kill -SEGV $$' HUP; echo up; while :; do read -r _; done")
        .input(Input::Fed)
        .ready(Ready::Line("up"));
    let node = ct_peer!(options).await?;
    let leave = Fault::custom(
        "leave",
        async |node| Ok(node.signal(Signal::Hup)?),
        async |_| Ok(()),
    );

    let result = Nemesis::new(std::slice::from_ref(&node))
        .schedule("peer schedule 3\ncustom leave 0 for 0s\nend")
        .faults([leave.stops_node()])
        .run(Duration::ZERO, pending())
        .await;
    assert_crash_under_nemesis(&result.unwrap_err(), &node, &Reason::Killed(11));
    Ok(())
}
