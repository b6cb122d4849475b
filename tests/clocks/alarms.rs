//! `alarm` and `setitimer` follow a skip.

use peer::prelude::*;
use support::until;

use crate::subject::{HOUR, MINUTE, ask, compiled, start};

async fn start_subject() -> Peer {
    let program = compiled("alarms.c", include_str!("alarms.c"), &[]);
    start(StartOptions::new().program(program)).await
}

/// Returns the interval and the remaining time of a timer, to the nearest ten minutes.
fn in_minutes(seconds: Vec<i64>) -> Vec<i64> {
    seconds.iter().map(|time| (time + 300) / 600 * 10).collect()
}

#[peer_test(strict)]
async fn an_alarm_rings_when_its_time_is_skipped() -> peer::Result {
    let subject = start_subject().await;
    assert_eq!(ask(&subject, "alarm 3600").await, [0]);

    subject.clock().skip(40 * MINUTE).await?;
    assert_eq!(ask(&subject, "rings").await, [0]);
    assert_eq!(in_minutes(ask(&subject, "get").await), [0, 20]);

    subject.clock().skip(20 * MINUTE).await?;
    assert_eq!(ask(&subject, "rings").await, [1]);
    assert_eq!(ask(&subject, "get").await, [0, 0]);
    Ok(())
}

#[peer_test(strict)]
async fn an_alarm_rings_without_a_skip() {
    let subject = start_subject().await;
    ask(&subject, "alarm 1").await;
    until("the alarm", async || ask(&subject, "rings").await == [1]).await;
}

#[peer_test(strict)]
async fn an_interval_rings_once_in_a_skip_and_each_time_in_a_run() -> peer::Result {
    let subject = start_subject().await;
    ask(&subject, "every 3600").await;

    subject.clock().skip(5 * HOUR + 10 * MINUTE).await?;
    assert_eq!(ask(&subject, "rings").await, [1]);
    subject.clock().run_for(5 * HOUR).await?;
    assert_eq!(ask(&subject, "rings").await, [6]);

    assert_eq!(in_minutes(ask(&subject, "every 0").await), [60, 50]);
    assert_eq!(ask(&subject, "get").await, [0, 0]);
    Ok(())
}

#[peer_test(strict)]
async fn an_alarm_lasts_over_exec_and_an_invalid_setting_but_not_over_fork() {
    let subject = start_subject().await;
    ask(&subject, "alarm 3600").await;

    assert_eq!(ask(&subject, "invalid").await, [i64::from(libc::EINVAL)]);
    assert_eq!(ask(&subject, "fork").await, [0, 0]);
    assert_eq!(in_minutes(ask(&subject, "exec").await), [0, 60]);
    assert_eq!(in_minutes(ask(&subject, "alarm 0").await), [60]);
}
