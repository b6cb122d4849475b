//! `skip` and `run_for` on Rust nodes.
#![allow(
    clippy::disallowed_methods,
    reason = "the sleeps belong to the programs under test"
)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Instant;

use peer::Clocks;
use peer::prelude::*;
use support::clocks::programs::{ask, read_answer, start_probe, start_with_clock};
use support::clocks::timers::{count_firing, fired, start_timer};
use support::clocks::{HOUR, MINUTE, hours_ahead};
use support::{needs, says, until};

const KINDS: u32 = 7;

#[peer_test(strict)]
async fn the_waits_of_std_and_tokio_have_ended_when_the_skip_returns() -> peer::Result {
    for trace in ["0", "1"] {
        let node = ct_peer!({ clock: true, env: [("PEER_TRACE", trace)] }).await?;
        for round in 0..2 {
            for kind in 0..KINDS {
                node.call(start_timer, (kind,)).await?;
            }
            node.clock().skip(58 * MINUTE).await?;
            assert_eq!(node.call(fired, ()).await?, round * KINDS);
            node.clock().skip(3 * MINUTE).await?;
            assert_eq!(node.call(fired, ()).await?, (round + 1) * KINDS);
        }
    }
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn the_timer_of_an_object_follows_the_clock(nodes: Nodes) -> peer::Result {
    let timer = nodes[0].hold((), async |()| {
        Ok(tokio::task::spawn_local(tokio::time::sleep(HOUR)))
    });
    let timer = timer.await?;
    let has_fired = || timer.with((), async |timer, ()| timer.is_finished());

    nodes[0].clock().skip(58 * MINUTE).await?;
    assert!(!has_fired().await?);
    nodes[0].clock().skip(3 * MINUTE).await?;
    assert!(has_fired().await?);
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict, timetrap = "10m")]
async fn no_timer_is_lost_in_a_race_with_a_skip(nodes: Nodes) -> peer::Result {
    for round in 1..=1000 {
        nodes[0].call(start_timer, (round % KINDS,)).await?;
        nodes[0].clock().skip(HOUR + MINUTE).await?;
        assert_eq!(nodes[0].call(fired, ()).await?, round);
    }
    Ok(())
}

/// Computes a time-out before a skip, and begins to wait after it.
#[remote]
fn wait_with_an_old_timeout() {
    let (deadline, mut left) = (Instant::now() + HOUR, HOUR);
    thread::spawn(move || {
        while Instant::now() < deadline {}
        while !left.is_zero() {
            let _ = rustix::event::poll(&mut [], Some(&left.try_into().unwrap()));
            left = deadline - Instant::now();
        }
        count_firing();
    });
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_thread_that_never_rests_loses_no_timer(nodes: Nodes) -> peer::Result {
    nodes[0].call(wait_with_an_old_timeout, ()).await?;
    nodes[0].call(start_timer, (0,)).await?;
    nodes[0].clock().skip(HOUR).await?;
    until("the timers", async || {
        nodes[0].call(fired, ()).await.unwrap() == 2
    })
    .await;
    Ok(())
}

#[remote]
async fn tick(period: Duration) {
    let mut interval = tokio::time::interval_at((Instant::now() + period).into(), period);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    tokio::spawn(async move {
        loop {
            interval.tick().await;
            count_firing();
        }
    });
}

#[peer_test(nodes = 2, clocks, strict)]
async fn an_interval_ticks_once_in_a_skip_and_each_time_in_a_run(nodes: Nodes) -> peer::Result {
    nodes[0].call(tick, (10 * MINUTE,)).await?;
    nodes[1].call(tick, (HOUR,)).await?;
    Clocks::of(&nodes).skip(10 * HOUR).await?;
    assert_eq!(nodes.call_all(fired, ()).await?, [1, 1]);
    Clocks::of(&nodes).run_for(10 * HOUR + MINUTE).await?;
    assert_eq!(nodes.call_all(fired, ()).await?, [61, 11]);
    Ok(())
}

#[peer_test(strict)]
async fn a_timerfd_counts_the_skipped_intervals() -> peer::Result {
    let probe = start_probe(&[]).await;
    ask(&probe, &format!("interval {}", HOUR.as_millis())).await;
    for minutes in [50, 150, 50] {
        probe.clock().skip(minutes * MINUTE).await?;
    }
    assert_eq!(ask(&probe, "interval").await, [4]);
    Ok(())
}

#[remote]
fn uptime() -> Duration {
    rustix::time::clock_gettime(rustix::time::ClockId::Monotonic)
        .try_into()
        .unwrap()
}

#[peer_test(nodes = 2, clocks, strict)]
async fn a_skip_lasts_over_a_restart_and_a_healing(nodes: Nodes) -> peer::Result {
    let (node, before) = (&nodes[0], uptime());
    node.clock().advance(5 * HOUR).await?;
    Clocks::of([node, node]).skip(HOUR).await?;
    node.kill().await?;
    node.clock().skip(HOUR).await?;
    node.restart().await?;
    assert_eq!(hours_ahead(node).await, 7);
    node.clock().heal().await?;
    assert_eq!(
        [hours_ahead(node).await, hours_ahead(&nodes[1]).await],
        [2, 0]
    );
    assert!([before, node.call(uptime, ()).await? - 2 * HOUR, uptime()].is_sorted());
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn no_clock_moves_unless_all_can(nodes: Nodes) -> peer::Result {
    let plain = ct_peer!().await?;
    says(
        Clocks::of([&nodes[0], &plain])
            .skip(HOUR)
            .await
            .unwrap_err(),
        &[&plain.node(), "no clock"],
    );
    says(Clocks::of([]).skip(HOUR).await.unwrap_err(), &["empty"]);
    assert_eq!(hours_ahead(&nodes[0]).await, 0);
    Ok(())
}

#[peer_test(strict, timetrap = "3m")]
async fn a_run_follows_timers_from_process_to_process() -> peer::Result {
    let script =
        "n=0; while [ $n -lt 100 ]; do (sleep 3600; :); n=$((n + 1)); done; echo = $n; read _";
    let shell = start_with_clock(StartOptions::new().program(("sh", ["-c", script]))).await;
    shell.clock().run_for(101 * HOUR).await?;
    assert_eq!(read_answer(&shell).await, [100]);
    Ok(())
}

#[peer_group]
mod with_a_disk {
    use super::*;

    #[init_per_group]
    async fn needs_disks() {
        needs::disks().await;
    }

    /// Each hour, asks a server and syncs a file.
    #[remote]
    fn work_hourly(server: SocketAddr) {
        let (mut file, mut stream) = (
            std::fs::File::create("log").unwrap(),
            TcpStream::connect(server).unwrap(),
        );
        thread::spawn(move || -> std::io::Result<()> {
            loop {
                thread::sleep(HOUR);
                stream
                    .write_all(b"?")
                    .and_then(|()| stream.read_exact(&mut [0]))?;
                file.write_all(b"1").and_then(|()| file.sync_all())?;
                count_firing();
            }
        });
    }

    #[peer_test(nodes = 1, clocks, disks, strict, exclusive)]
    async fn a_run_waits_for_a_disk_and_for_a_server_without_a_clock(nodes: Nodes) -> peer::Result {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        nodes[0]
            .call(work_hourly, (listener.local_addr()?,))
            .await?;
        let (mut stream, latency) = (listener.accept()?.0, Duration::from_millis(5));
        thread::spawn(move || {
            while stream
                .read_exact(&mut [0])
                .inspect(|()| thread::sleep(latency))
                .and_then(|()| stream.write(b"!"))
                .is_ok()
            {}
        });
        nodes[0].disk().delay_syncs(40 * latency).await?;
        nodes[0].clock().run_for(3 * HOUR + 10 * MINUTE).await?;
        assert_eq!(nodes[0].call(fired, ()).await?, 3);
        Ok(())
    }
}
