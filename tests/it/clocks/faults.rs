//! The methods of a clock, and its option.

use std::time::SystemTime;

use peer::prelude::*;
use support::clocks::programs::{ask, start_probe};
use support::clocks::{HOUR, hours_ahead, now};
use support::{needs, refused, says, until};

#[peer_test(nodes = 2, clocks, strict)]
async fn a_fault_hits_one_node_even_while_it_is_down(nodes: Nodes) -> peer::Result {
    nodes[0].kill().await?;
    nodes[0].clock().advance(HOUR).await?;
    nodes[0].restart_with(StartOptions::new()).await?;
    assert_eq!(
        [hours_ahead(&nodes[0]).await, hours_ahead(&nodes[1]).await],
        [1, 0]
    );
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_drifting_clock_runs_at_its_rate(nodes: Nodes) -> peer::Result {
    let (node, clock) = (&nodes[0], nodes[0].clock());
    let (early, (), late) = (
        SystemTime::now(),
        clock.drift(100.0).await?,
        SystemTime::now(),
    );
    let (least, before) = (late + 100 * late.elapsed()?, clock.now());
    let times = [
        least,
        before,
        node.call(now, ()).await?,
        clock.now(),
        early + 100 * early.elapsed()?,
    ];
    assert!(times.is_sorted(), "{times:?}");
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_strobe_alternates_on_top_of_a_jump(nodes: Nodes) -> peer::Result {
    nodes[0].clock().set_back(3 * HOUR).await?;
    nodes[0]
        .clock()
        .strobe(HOUR, Duration::from_millis(7))
        .await?;
    for hours in [-2, -3, -2] {
        until("the next jump", async || {
            hours_ahead(&nodes[0]).await == hours
        })
        .await;
    }
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn an_impossible_fault_is_refused_and_changes_nothing(nodes: Nodes) {
    let (clock, year) = (nodes[0].clock(), 365 * 24 * HOUR);
    for (result, why) in [
        (clock.advance(Duration::MAX).await, "200 years"),
        (clock.advance(190 * year).await, "2199"),
        (clock.set_back(190 * year).await, "1970"),
        (clock.skip(Duration::MAX).await, "2199"),
        (clock.run_for(190 * year).await, "2199"),
        (clock.drift(f64::NAN).await, "rate"),
        (clock.drift(-1.0).await, "rate"),
        (clock.strobe(HOUR, Duration::ZERO).await, "period"),
    ] {
        let error = result.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        says(error, &[why, &nodes[0].node()]);
    }
    assert_eq!(hours_ahead(&nodes[0]).await, 0);
}

#[peer_test(nodes = 1)]
async fn a_peer_without_the_option_has_no_clock(nodes: Nodes) -> peer::Result {
    says(
        nodes[0].clock().advance(HOUR).await.unwrap_err(),
        &["add `clocks` to `#[peer_test]`"],
    );
    assert!(
        !std::fs::read_to_string(format!("/proc/{}/maps", nodes[0].os_pid().unwrap()))?
            .contains("peer-clock")
    );
    says(
        nodes[0]
            .restart_with(StartOptions::new().clock(true))
            .await
            .unwrap_err(),
        &["`clock: true`"],
    );
    says(
        refused(ct_peer!({ clock: true, on: peer::Host::ssh("localhost") })).await,
        &["`clock: true`", "on this machine"],
    );
    Ok(())
}

#[peer_test(strict)]
async fn a_peer_cannot_set_the_clock_of_the_machine() {
    assert_eq!(
        ask(&start_probe(&[]).await, "set").await,
        [i64::from(libc::EPERM)]
    );
}

#[remote]
fn write_and_listen() -> u16 {
    std::fs::write("synced", "1").unwrap();
    std::fs::File::open("synced").unwrap().sync_all().unwrap();
    std::fs::write("lost", "1").unwrap();
    Box::leak(Box::new(std::net::TcpListener::bind("0.0.0.0:0").unwrap()))
        .local_addr()
        .unwrap()
        .port()
}

#[peer_test(strict)]
async fn a_clock_works_beside_a_disk_and_a_network() -> peer::Result {
    needs::disks().await;
    needs::networks().await;
    let _net = peer::Net::create().await?;
    let node = ct_peer!({ clock: true, fillable: true, env: [("PEER_TRACE", "1")] }).await?;
    assert!(!node.ip().is_loopback());
    node.clock().set_back(HOUR).await?;
    std::net::TcpStream::connect(node.addr(node.call(write_and_listen, ()).await?))?;
    node.power_off().await?;
    node.restart().await?;
    assert_eq!(
        ["synced", "lost"].map(|name| node.priv_dir().unwrap().join(name).exists()),
        [true, false]
    );
    assert_eq!(hours_ahead(&node).await, -1);
    Ok(())
}

#[peer_test(strict)]
async fn a_peer_starts_with_a_moved_clock() -> peer::Result {
    let date = |time| {
        peer::run(
            StartOptions::new()
                .program(("date", ["-u", "+%Y"]))
                .clock_at(time),
        )
    };
    let years = |count: u32| HOUR * 24 * 366 * count;
    assert_eq!(date(SystemTime::UNIX_EPOCH + years(100)).await?, "2070\n");
    for time in [
        SystemTime::UNIX_EPOCH - HOUR,
        SystemTime::UNIX_EPOCH + years(20_000),
    ] {
        says(
            date(time).await.unwrap_err(),
            &["`clock_at:", "1970 to 2199"],
        );
    }
    let node = ct_peer!({ clock_at: SystemTime::now() - 2 * HOUR }).await?;
    says(
        node.restart_with(StartOptions::new().clock_at(SystemTime::now()))
            .await
            .unwrap_err(),
        &["`clock_at:"],
    );
    node.restart_with(StartOptions::new()).await?;
    assert_eq!(hours_ahead(&node).await, -2);
    node.clock().heal().await?;
    assert_eq!(hours_ahead(&node).await, 0);
    Ok(())
}
