//! Waits with a deadline on the wall clock end by the node's clock.

use std::fs;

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

/// Makes the probe wait for an hour, and returns when that wait has reached the kernel.
async fn begin_wait(probe: &Peer, wait: &str) {
    let question = format!("{wait} {}\n", HOUR.as_millis());
    probe.input(question).unwrap();
    let line = probe.next_line().timeout(DEADLINE).await.unwrap();
    assert_eq!(line.text(), "waiting");

    // The file begins with the number of the system call. On x86-64, `read` is 0 and `pause` is 34.
    // The numbers of `futex`, `epoll_wait` and `clock_nanosleep` begin with 2.
    let prefixes: &[&str] = match wait {
        "timerfd" | "cancellable" => &["0 "],
        _ => &["2", "34 "],
    };
    let path = format!("/proc/{}/syscall", probe.os_pid().unwrap());
    let is_waiting = async || {
        let call = fs::read_to_string(&path).unwrap();
        prefixes.iter().any(|prefix| call.starts_with(prefix))
    };
    until("the wait", is_waiting).await;

    // A skip returns only when the call has reached the kernel.
    probe.clock().skip(Duration::ZERO).await.unwrap();
}

/// The answer to a wait has its error number, and the milliseconds since its deadline.
#[track_caller]
fn assert_timed_out(wait: &str, answer: &[i64]) {
    assert_eq!(answer[0], i64::from(libc::ETIMEDOUT), "{wait}");
    assert!(answer[1] >= 0, "{wait} has ended early: {answer:?}");
}

#[peer_test(strict)]
async fn a_wait_neither_hangs_nor_ends_early() -> peer::Result {
    let probe = start_probe(&[]).await;
    let assert_all_time_out = async || {
        for wait in WAITS {
            let answer = ask(&probe, &format!("{wait} 30")).await;
            assert_timed_out(wait, &answer);
        }
    };
    assert_all_time_out().await;

    probe.clock().advance(HOUR).await?;
    assert_all_time_out().await;

    probe.clock().set_back(2 * HOUR).await?;
    assert_all_time_out().await;

    probe.clock().drift(0.5).await?;
    assert_all_time_out().await;
    Ok(())
}

#[peer_test(strict)]
async fn a_jump_moves_the_end_of_a_wait_and_a_pause_does_not_end_it() -> peer::Result {
    let probe = start_probe(&[]).await;
    let status = format!("/proc/{}/status", probe.os_pid().unwrap());
    let is_stopped = async || fs::read_to_string(&status).unwrap().contains("State:\tT");

    for wait in WAITS {
        begin_wait(&probe, wait).await;
        probe.clock().set_back(HOUR).await?;
        probe.clock().advance(2 * HOUR).await?;
        assert_timed_out(wait, &read_answer(&probe).await);

        begin_wait(&probe, wait).await;
        probe.pause().await?;
        until("the stop", is_stopped).await;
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
    let assert_usual_results = async || {
        for wait in ["semaphore", "futex", "sleep", "timerfd"] {
            begin_wait(&probe, wait).await;
            probe.signal(Signal::Usr1).unwrap();
            let interrupted = read_answer(&probe).await;
            assert_eq!(interrupted[0], i64::from(libc::EINTR), "{wait}");

            let invalid = ask(&probe, &format!("{wait} -1")).await;
            assert_eq!(invalid[0], i64::from(libc::EINVAL), "{wait}");
        }
    };
    assert_usual_results().await;

    probe.clock().set_back(HOUR).await?;
    assert_usual_results().await;
    Ok(())
}

#[peer_test(strict)]
async fn no_wake_up_is_lost() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().set_back(HOUR).await?;

    let unanswered_posts = ask(&probe, "posts 1000").await;
    assert_eq!(unanswered_posts, [0]);
    Ok(())
}

#[peer_test(strict)]
async fn a_jump_cancels_a_timerfd_that_asks_for_it_and_a_skip_does_not() -> peer::Result {
    let probe = start_probe(&[]).await;
    let cancelled = i64::from(libc::ECANCELED);
    for wait in ["cancellable", "cancellable_epoll"] {
        begin_wait(&probe, wait).await;
        probe.clock().set_back(HOUR).await?;
        assert_eq!(read_answer(&probe).await[0], cancelled, "{wait}");

        begin_wait(&probe, wait).await;
        probe.clock().heal().await?;
        assert_eq!(read_answer(&probe).await[0], cancelled, "{wait}");

        begin_wait(&probe, wait).await;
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
        begin_wait(&probe, wait).await;
        probe.pause().await?;
        probe.clock().skip(HOUR / 2).await?;
        probe.resume().await?;
        probe.clock().skip(HOUR / 2).await?;
        assert_timed_out(wait, &read_answer(&probe).await);
    }
    Ok(())
}
