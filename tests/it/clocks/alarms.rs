//! `alarm` and `setitimer` follow a skip.

use peer::prelude::*;
use support::clocks::programs::{ask, compile, start_with_clock};
use support::clocks::{HOUR, MINUTE};
use support::until;

async fn start_alarms() -> Peer {
    let text = include_str!("../../fixtures/programs/clocks/alarms.c");
    let program = compile("alarms.c", text, &[]);
    start_with_clock(StartOptions::new().program(program)).await
}

/// Converts seconds to the nearest ten minutes. The answer about a timer has its interval, and then
/// its remaining time.
fn in_minutes(seconds: Vec<i64>) -> Vec<i64> {
    seconds.iter().map(|time| (time + 300) / 600 * 10).collect()
}

#[peer_test(strict)]
async fn an_alarm_rings_when_its_time_is_skipped() -> peer::Result {
    let program = start_alarms().await;
    assert_eq!(ask(&program, "alarm 3600").await, [0]);

    program.clock().skip(40 * MINUTE).await?;
    assert_eq!(ask(&program, "rings").await, [0]);
    assert_eq!(in_minutes(ask(&program, "get").await), [0, 20]);

    program.clock().skip(20 * MINUTE).await?;
    assert_eq!(ask(&program, "rings").await, [1]);
    assert_eq!(ask(&program, "get").await, [0, 0]);
    Ok(())
}

#[peer_test(strict)]
async fn an_alarm_rings_without_a_skip() {
    let program = start_alarms().await;
    ask(&program, "alarm 1").await;
    until("the alarm", async || ask(&program, "rings").await == [1]).await;
}

#[peer_test(strict)]
async fn an_interval_rings_once_in_a_skip_and_each_time_in_a_run() -> peer::Result {
    let program = start_alarms().await;
    ask(&program, "every 3600").await;

    program.clock().skip(5 * HOUR + 10 * MINUTE).await?;
    assert_eq!(ask(&program, "rings").await, [1]);
    program.clock().run_for(5 * HOUR).await?;
    assert_eq!(ask(&program, "rings").await, [6]);

    assert_eq!(in_minutes(ask(&program, "every 0").await), [60, 50]);
    assert_eq!(ask(&program, "get").await, [0, 0]);
    Ok(())
}

#[peer_test(strict)]
async fn an_alarm_lasts_over_exec_and_an_invalid_setting_but_not_over_fork() {
    let program = start_alarms().await;
    ask(&program, "alarm 3600").await;

    assert_eq!(ask(&program, "invalid").await, [i64::from(libc::EINVAL)]);
    assert_eq!(ask(&program, "fork").await, [0, 0]);
    assert_eq!(in_minutes(ask(&program, "exec").await), [0, 60]);
    assert_eq!(in_minutes(ask(&program, "alarm 0").await), [60]);
}
