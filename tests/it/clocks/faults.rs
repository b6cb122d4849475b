//! The methods of a clock, and its option.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::time::{SystemTime, UNIX_EPOCH};

use peer::Net;
use peer::prelude::*;
use support::clocks::programs::{ask, start_probe};
use support::clocks::{HOUR, hours_ahead, wall_time};
use support::{needs, refused, says, until};

#[peer_test(nodes = 2, clocks, strict)]
async fn a_fault_hits_one_node_even_while_it_is_down(nodes: Nodes) -> peer::Result {
    nodes[0].kill().await?;
    nodes[0].clock().advance(HOUR).await?;
    nodes[0].restart_with(StartOptions::new()).await?;

    assert_eq!(hours_ahead(&nodes[0]).await, 1);
    assert_eq!(hours_ahead(&nodes[1]).await, 0);
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_drifting_clock_runs_at_its_rate(nodes: Nodes) -> peer::Result {
    let clock = nodes[0].clock();
    let before_drift = SystemTime::now();
    clock.drift(100.0).await?;
    let after_drift = SystemTime::now();

    // The drift began between those two moments, which gives a bound on each side.
    let lower_bound = after_drift + 100 * after_drift.elapsed()?;
    let before_call = clock.now();
    let in_node = nodes[0].call(wall_time, ()).await?;
    let after_call = clock.now();
    let upper_bound = before_drift + 100 * before_drift.elapsed()?;

    let times = [lower_bound, before_call, in_node, after_call, upper_bound];
    assert!(times.is_sorted(), "{times:?}");
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_strobe_alternates_on_top_of_a_jump(nodes: Nodes) -> peer::Result {
    let clock = nodes[0].clock();
    clock.set_back(3 * HOUR).await?;
    clock.strobe(HOUR, Duration::from_millis(7)).await?;

    for hours in [-2, -3, -2] {
        let has_jumped = async || hours_ahead(&nodes[0]).await == hours;
        until("the next jump", has_jumped).await;
    }
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn an_impossible_fault_is_refused_and_changes_nothing(nodes: Nodes) {
    let clock = nodes[0].clock();
    let year = 365 * 24 * HOUR;
    let assert_refused = |result: Result<(), peer::Error>, why: &str| {
        let error = result.expect_err(why);
        assert!(error.is_bad_option(), "{error}");
        says(error, &[why, &nodes[0].node()]);
    };

    assert_refused(clock.advance(Duration::MAX).await, "200 years");
    assert_refused(clock.advance(190 * year).await, "2199");
    assert_refused(clock.set_back(190 * year).await, "1970");
    assert_refused(clock.skip(Duration::MAX).await, "2199");
    assert_refused(clock.run_for(190 * year).await, "2199");
    assert_refused(clock.drift(f64::NAN).await, "rate");
    assert_refused(clock.drift(-1.0).await, "rate");
    assert_refused(clock.strobe(HOUR, Duration::ZERO).await, "period");

    assert_eq!(hours_ahead(&nodes[0]).await, 0);
}

#[peer_test(nodes = 1)]
async fn a_peer_without_the_option_has_no_clock(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let error = node.clock().advance(HOUR).await.unwrap_err();
    says(error, &["add `clocks` to `#[peer_test]`"]);

    let mappings = fs::read_to_string(format!("/proc/{}/maps", node.os_pid().unwrap()))?;
    assert!(!mappings.contains("peer-clock"), "{mappings}");

    let restarted = node.restart_with(StartOptions::new().clock(true)).await;
    says(restarted.unwrap_err(), &["`clock: true`"]);

    let error = refused(ct_peer!({ clock: true, on: Host::ssh("localhost") })).await;
    says(error, &["`clock: true`", "on this machine"]);
    Ok(())
}

#[peer_test(strict)]
async fn a_peer_cannot_set_the_clock_of_the_machine() {
    let probe = start_probe(&[]).await;
    assert_eq!(ask(&probe, "set").await, [i64::from(libc::EPERM)]);
}

/// Writes a synced and an unsynced file, and returns a port that stays open.
#[remote]
fn write_and_listen() -> u16 {
    fs::write("synced", "1").unwrap();
    File::open("synced").unwrap().sync_all().unwrap();
    fs::write("lost", "1").unwrap();

    let listener = TcpListener::bind("0.0.0.0:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::mem::forget(listener);
    port
}

#[peer_test(strict)]
async fn a_clock_works_beside_a_disk_and_a_network() -> peer::Result {
    needs::disks().await;
    needs::networks().await;

    let _net = Net::create().await?;
    let node = ct_peer!({ clock: true, fillable: true, env: [("PEER_TRACE", "1")] }).await?;
    assert!(!node.ip().is_loopback());

    node.clock().set_back(HOUR).await?;
    let port = node.call(write_and_listen, ()).await?;
    TcpStream::connect(node.addr(port))?;

    node.power_off().await?;
    node.restart().await?;
    assert!(node.priv_dir()?.join("synced").exists());
    assert!(!node.priv_dir()?.join("lost").exists());
    assert_eq!(hours_ahead(&node).await, -1);
    Ok(())
}

#[peer_test(strict)]
async fn a_peer_starts_with_a_moved_clock() -> peer::Result {
    let print_year_at = |time| {
        let date = StartOptions::new().program(("date", ["-u", "+%Y"]));
        peer::run(date.clock_at(time))
    };
    let year = 366 * 24 * HOUR;
    assert_eq!(print_year_at(UNIX_EPOCH + 100 * year).await?, "2070\n");
    for out_of_range in [UNIX_EPOCH - HOUR, UNIX_EPOCH + 20_000 * year] {
        let error = print_year_at(out_of_range).await.unwrap_err();
        says(error, &["`clock_at:", "1970 to 2199"]);
    }

    // A restart keeps the clock, and cannot move it.
    let node = ct_peer!({ clock_at: SystemTime::now() - 2 * HOUR }).await?;
    let moved_again = StartOptions::new().clock_at(SystemTime::now());
    let error = node.restart_with(moved_again).await.unwrap_err();
    says(error, &["`clock_at:"]);
    node.restart_with(StartOptions::new()).await?;
    assert_eq!(hours_ahead(&node).await, -2);

    node.clock().heal().await?;
    assert_eq!(hours_ahead(&node).await, 0);
    Ok(())
}
