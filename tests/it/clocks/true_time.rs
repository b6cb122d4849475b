//! What keeps the true time during a skip, and how the test learns of it.

use std::sync::OnceLock;
use std::time::Instant;

use peer::Clocks;
use peer::prelude::*;
use support::clocks::timers::{fired, start_timer};
use support::clocks::{HOUR, MINUTE, hours_ahead};
use support::{DEADLINE, run, says, under_main};

use crate::clocks::notes::only_line;

static STEP_COUNTER: OnceLock<i32> = OnceLock::new();

/// Starts a thread that each step interrupts, because its wait has a countdown.
#[remote]
fn start_step_counter() {
    let (started, is_started) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        STEP_COUNTER.get_or_init(|| rustix::thread::gettid().as_raw_nonzero().get());
        started.send(()).unwrap();
        loop {
            let _ = rustix::event::poll(&mut [], Some(&(1000 * HOUR).try_into().unwrap()));
        }
    });
    is_started.recv().unwrap();
}

/// Returns a small multiple of the number of steps.
#[remote]
fn interruptions() -> u64 {
    let thread =
        peer_base::os::procfs::ProcDir::OwnTask(STEP_COUNTER.get().unwrap().cast_unsigned());
    thread.status().unwrap().voluntary_switches().unwrap()
}

/// Steps that a fast timer causes would be thousands.
const FEW: std::ops::Range<u64> = 1..200;

#[remote]
async fn receive_number() -> peer::Result<u32> {
    Ok(peer::mailbox::<u32>("numbers")
        .recv_within(10 * MINUTE)
        .await?)
}

#[peer_test(nodes = 1, clocks, strict)]
async fn the_limit_of_a_mailbox_keeps_the_true_time_and_costs_no_steps(
    nodes: Nodes,
) -> peer::Result {
    nodes[0].call(start_step_counter, ()).await?;
    let received = tokio::spawn(nodes[0].call(receive_number, ()).timeout(peer::UNLIMITED));

    nodes[0].clock().run_for(HOUR).await?;
    assert!(FEW.contains(&nodes[0].call(interruptions, ()).await?));

    nodes[0].send("numbers", 7_u32);
    assert_eq!(received.await??, 7);
    Ok(())
}

/// Returns the time since the first call, on the clock of the limits of `peer`.
#[remote]
fn time_for_limits() -> Duration {
    static FIRST: OnceLock<Instant> = OnceLock::new();
    let first = *FIRST.get_or_init(peer_base::util::timeouts::now);
    peer_base::util::timeouts::now() - first
}

#[peer_test(nodes = 1, clocks, strict)]
async fn no_skip_counts_for_a_limit_of_peer(nodes: Nodes) -> peer::Result {
    let began = Instant::now();
    nodes[0].call(time_for_limits, ()).await?;
    nodes[0].clock().skip(HOUR).await?;

    assert!(nodes[0].call(time_for_limits, ()).await? <= began.elapsed());
    assert_eq!(hours_ahead(&nodes[0]).await, 1);
    Ok(())
}

#[peer_test(nodes = 2, clocks, strict)]
async fn the_timers_of_a_paused_peer_cost_no_steps(nodes: Nodes) -> peer::Result {
    nodes[0].call(start_step_counter, ()).await?;
    for kind in [0, 3, 4] {
        nodes[1].call(start_timer, (kind,)).await?;
    }
    Clocks::of(&nodes).skip(MINUTE).await?;
    nodes[1].pause().await?;

    Clocks::of(&nodes).run_for(90 * MINUTE).await?;
    assert!(FEW.contains(&nodes[0].call(interruptions, ()).await?));

    nodes[1].resume().await?;
    eventually(DEADLINE, async || {
        nodes[1].call(fired, ()).await.map(|count| count == 3)
    })
    .await?;
    Ok(())
}

#[peer_test]
async fn an_unfinished_run_says_how_far_it_came() {
    run(&mut under_main!("gives_up_a_run"))
        .failed()
        .says(&["run_for 1d (unfinished: 2h had passed, in "]);
}

#[peer_test(timetrap = "3m")]
async fn a_strict_test_names_what_stays_behind_and_passes() {
    let output = |case| {
        run(under_main!("leaves_behind").env("CASE", case))
            .passed()
            .text()
    };

    for case in ["shared", "shared later"] {
        says(
            only_line(&output(case)),
            &[
                "note (clock)",
                "warehouse",
                "start()",
                "Clocks::of",
            ],
        );
    }
    says(
        only_line(&output("connected")),
        &["no time has passed for `nodes[1]`"],
    );
    says(
        only_line(&output("dates")),
        &["`nodes[1]` is 1d behind `nodes[0]`", "clock_at"],
    );
    assert!(!output("same date").contains("(clock)"));
}

#[peer_test]
async fn what_stays_behind_is_a_fact_of_a_failure() {
    let report = run(under_main!("leaves_behind").env("CASE", "fails"))
        .failed()
        .text();
    let (_, after_failure) = report.split_once("  the session has not expired").unwrap();
    let (facts, _) = after_failure.split_once("\n\n").unwrap();
    says(facts, &["shared server", "warehouse"]);
}
