//! What keeps the true time during a skip, and how the test learns of it.

use std::sync::{OnceLock, mpsc};
use std::thread;
use std::time::Instant;

use peer::Clocks;
use peer::prelude::*;
use support::clocks::timers::{Timer, fired, start_timer};
use support::clocks::{HOUR, MINUTE, hours_ahead};
use support::{DEADLINE, run, says, under_main};

use crate::clocks::notes::only_note_or_warning;

/// The id of the thread that [`start_step_counter`] has started.
static STEP_COUNTER: OnceLock<u32> = OnceLock::new();

/// Starts a thread that each step interrupts, because its wait has a countdown.
#[remote]
fn start_step_counter() {
    let (sender, started) = mpsc::channel();
    thread::spawn(move || {
        let thread_id = rustix::thread::gettid().as_raw_nonzero().get();
        STEP_COUNTER.set(thread_id.cast_unsigned()).unwrap();
        sender.send(()).unwrap();

        let timeout = (1000 * HOUR).try_into().unwrap();
        loop {
            let _ = rustix::event::poll(&mut [], Some(&timeout));
        }
    });
    started.recv().unwrap();
}

/// Returns a small multiple of the number of steps.
#[remote]
fn interruptions() -> u64 {
    let counter = peer_base::os::procfs::ProcDir::OwnTask(*STEP_COUNTER.get().unwrap());
    counter.status().unwrap().voluntary_switches().unwrap()
}

/// A fast timer would cause thousands of steps.
async fn assert_few_steps(node: &Peer) {
    let count = node.call(interruptions, ()).await.unwrap();
    assert!((1..200).contains(&count), "{count} interruptions");
}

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
    assert_few_steps(&nodes[0]).await;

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

    let counted = nodes[0].call(time_for_limits, ()).await?;
    assert!(counted <= began.elapsed(), "{counted:?}");
    assert_eq!(hours_ahead(&nodes[0]).await, 1);
    Ok(())
}

#[peer_test(nodes = 2, clocks, strict)]
async fn the_timers_of_a_paused_peer_cost_no_steps(nodes: Nodes) -> peer::Result {
    nodes[0].call(start_step_counter, ()).await?;
    for timer in [Timer::Sleep, Timer::ConditionVariable, Timer::TokioSleep] {
        nodes[1].call(start_timer, (timer,)).await?;
    }
    Clocks::of(&nodes).skip(MINUTE).await?;
    nodes[1].pause().await?;

    Clocks::of(&nodes).run_for(90 * MINUTE).await?;
    assert_few_steps(&nodes[0]).await;

    nodes[1].resume().await?;
    let have_all_fired = async || nodes[1].call(fired, ()).await.map(|count| count == 3);
    eventually(DEADLINE, have_all_fired).await?;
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
    let output_of = |case| {
        run(under_main!("leaves_behind").env("CASE", case))
            .passed()
            .text()
    };

    for case in ["shared", "shared later"] {
        let output = output_of(case);
        says(
            only_note_or_warning(&output),
            &["note (clock)", "warehouse", "start()", "Clocks::of"],
        );
    }

    let output = output_of("connected");
    says(
        only_note_or_warning(&output),
        &["no time has passed for `nodes[1]`"],
    );

    let output = output_of("dates");
    says(
        only_note_or_warning(&output),
        &["`nodes[1]` is 1d behind `nodes[0]`", "clock_at"],
    );

    let output = output_of("same date");
    assert!(!output.contains("(clock)"), "{output}");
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
