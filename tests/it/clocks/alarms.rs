//! `alarm` and `setitimer` follow a skip.

use peer::prelude::*;
use support::clocks::programs::{ask, compile, start_with_clock};
use support::clocks::{HOUR, MINUTE};
use support::until;

async fn start_subject() -> Peer {
    let program = compile(
        "alarms.c",
        include_str!("../../fixtures/programs/clocks/alarms.c"),
        &[],
    );
    start_with_clock(StartOptions::new().program(program)).await
}

/// Returns the interval and the remaining time of a timer, to the nearest ten minutes.
fn in_minutes(seconds: Vec<i64>) -> Vec<i64> {
    seconds.iter().map(|time| (time + 300) / 600 * 10).collect()
}

#[peer_test(strict)]
async fn an_alarm_rings_when_its_time_is_skipped() -> peer::Result {
    let probe = start_subject().await;
    assert_eq!(ask(&probe, "alarm 3600").await, [0]);

    probe.clock().skip(40 * MINUTE).await?;
    assert_eq!(ask(&probe, "rings").await, [0]);
    assert_eq!(in_minutes(ask(&probe, "get").await), [0, 20]);

    probe.clock().skip(20 * MINUTE).await?;
    assert_eq!(ask(&probe, "rings").await, [1]);
    assert_eq!(ask(&probe, "get").await, [0, 0]);
    Ok(())
}

#[peer_test(strict)]
async fn an_alarm_rings_without_a_skip() {
    let probe = start_subject().await;
    ask(&probe, "alarm 1").await;
    until("the alarm", async || ask(&probe, "rings").await == [1]).await;
}

#[peer_test(strict)]
async fn an_interval_rings_once_in_a_skip_and_each_time_in_a_run() -> peer::Result {
    let probe = start_subject().await;
    ask(&probe, "every 3600").await;

    probe.clock().skip(5 * HOUR + 10 * MINUTE).await?;
    assert_eq!(ask(&probe, "rings").await, [1]);
    probe.clock().run_for(5 * HOUR).await?;
    assert_eq!(ask(&probe, "rings").await, [6]);

    assert_eq!(in_minutes(ask(&probe, "every 0").await), [60, 50]);
    assert_eq!(ask(&probe, "get").await, [0, 0]);
    Ok(())
}

#[peer_test(strict)]
async fn an_alarm_lasts_over_exec_and_an_invalid_setting_but_not_over_fork() {
    let probe = start_subject().await;
    ask(&probe, "alarm 3600").await;

    assert_eq!(ask(&probe, "invalid").await, [i64::from(libc::EINVAL)]);
    assert_eq!(ask(&probe, "fork").await, [0, 0]);
    assert_eq!(in_minutes(ask(&probe, "exec").await), [0, 60]);
    assert_eq!(in_minutes(ask(&probe, "alarm 0").await), [60]);
}
