//! Waits with a deadline on the wall clock end by the node's clock.

use peer::prelude::*;
use support::clocks::HOUR;
use support::clocks::programs::{ask, read_answer, start_probe};
use support::{DEADLINE, until};

const WAITS: [&str; 6] = [
    "condition",
    "mutex",
    "semaphore",
    "futex",
    "sleep",
    "timerfd",
];

/// Lets the probe wait for an hour.
async fn begin(probe: &Peer, wait: &str) {
    probe
        .input(format!("{wait} {}\n", HOUR.as_millis()))
        .unwrap();
    assert_eq!(
        probe.next_line().timeout(DEADLINE).await.unwrap().text(),
        "waiting"
    );
    // read; futex, epoll_wait, clock_nanosleep and pause
    let calls = if ["timerfd", "cancellable"].contains(&wait) {
        ["0 "; 2]
    } else {
        ["2", "34 "]
    };
    let path = format!("/proc/{}/syscall", probe.os_pid().unwrap());
    let is_in = |call| std::fs::read_to_string(&path).unwrap().starts_with(call);
    until("the wait", async || calls.into_iter().any(is_in)).await;
    // It returns when the call has reached the kernel.
    probe.clock().skip(Duration::ZERO).await.unwrap();
}

#[track_caller]
fn assert_timed_out(wait: &str, answer: &[i64]) {
    assert!(
        answer[0] == i64::from(libc::ETIMEDOUT) && answer[1] >= 0,
        "{wait}: {answer:?}"
    );
}

#[peer_test(strict)]
async fn a_wait_neither_hangs_nor_ends_early() -> peer::Result {
    let probe = start_probe(&[]).await;
    let all_time_out = async || {
        for wait in WAITS {
            assert_timed_out(wait, &ask(&probe, &format!("{wait} 30")).await);
        }
    };
    all_time_out().await;
    probe.clock().advance(HOUR).await?;
    all_time_out().await;
    probe.clock().set_back(2 * HOUR).await?;
    all_time_out().await;
    probe.clock().drift(0.5).await?;
    all_time_out().await;
    Ok(())
}

#[peer_test(strict)]
async fn a_jump_moves_the_end_of_a_wait_and_a_pause_does_not_end_it() -> peer::Result {
    let probe = start_probe(&[]).await;
    for wait in WAITS {
        begin(&probe, wait).await;
        probe.clock().set_back(HOUR).await?;
        probe.clock().advance(2 * HOUR).await?;
        assert_timed_out(wait, &read_answer(&probe).await);

        begin(&probe, wait).await;
        probe.pause().await?;
        let status = format!("/proc/{}/status", probe.os_pid().unwrap());
        until("the stop", async || {
            std::fs::read_to_string(&status)
                .unwrap()
                .contains("State:\tT")
        })
        .await;
        probe.resume().await?;
        probe.clock().advance(HOUR).await?;
        assert_timed_out(wait, &read_answer(&probe).await);
    }
    Ok(())
}

#[peer_test(strict)]
async fn signals_and_invalid_deadlines_have_their_usual_results() -> peer::Result {
    let probe = start_probe(&[]).await;
    ask(&probe, "handle").await;
    for (index, wait) in ["semaphore", "futex", "sleep", "timerfd"]
        .repeat(2)
        .into_iter()
        .enumerate()
    {
        if index == 4 {
            probe.clock().set_back(HOUR).await?;
        }
        begin(&probe, wait).await;
        probe.signal(Signal::Usr1)?;
        assert_eq!(
            read_answer(&probe).await[0],
            i64::from(libc::EINTR),
            "{wait}"
        );
        assert_eq!(
            ask(&probe, &format!("{wait} -1")).await[0],
            i64::from(libc::EINVAL),
            "{wait}"
        );
    }
    Ok(())
}

#[peer_test(strict)]
async fn no_wake_up_is_lost() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().set_back(HOUR).await?;
    assert_eq!(ask(&probe, "posts 1000").await, [0]);
    Ok(())
}

#[peer_test(strict)]
async fn a_jump_cancels_a_timerfd_that_asks_for_it_and_a_skip_does_not() -> peer::Result {
    let (probe, cancelled) = (start_probe(&[]).await, i64::from(libc::ECANCELED));
    for wait in ["cancellable", "cancellable_epoll"] {
        begin(&probe, wait).await;
        probe.clock().set_back(HOUR).await?;
        assert_eq!(read_answer(&probe).await[0], cancelled, "{wait}");
        begin(&probe, wait).await;
        probe.clock().heal().await?;
        assert_eq!(read_answer(&probe).await[0], cancelled, "{wait}");
        begin(&probe, wait).await;
        probe.clock().skip(HOUR).await?;
        assert_timed_out(wait, &read_answer(&probe).await);
    }
    Ok(())
}

#[peer_test(strict)]
async fn a_skip_ends_a_wait_on_a_clock_that_is_behind() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().set_back(24 * HOUR).await?;
    for wait in WAITS {
        begin(&probe, wait).await;
        probe.pause().await?;
        probe.clock().skip(HOUR / 2).await?;
        probe.resume().await?;
        probe.clock().skip(HOUR / 2).await?;
        assert_timed_out(wait, &read_answer(&probe).await);
    }
    Ok(())
}
