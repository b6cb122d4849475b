//! `skip` and `run_for` on Rust nodes.
#![allow(
    clippy::disallowed_methods,
    reason = "the sleeps belong to the programs under test"
)]

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Instant;

use peer::Clocks;
use peer::prelude::*;
use support::clocks::programs::{ask, read_answer, start_probe, start_with_clock};
use support::clocks::timers::{Timer, count_firing, fired, start_timer};
use support::clocks::{HOUR, MINUTE, hours_ahead};
use support::logging_server::shell_program;
use support::{needs, says, until};

#[peer_test(strict)]
async fn the_waits_of_std_and_tokio_have_ended_when_the_skip_returns() -> peer::Result {
    for trace in ["0", "1"] {
        let node = ct_peer!({ clock: true, env: [("PEER_TRACE", trace)] }).await?;
        for round in 0..2 {
            for timer in Timer::ALL {
                node.call(start_timer, (timer,)).await?;
            }

            node.clock().skip(58 * MINUTE).await?;
            assert_eq!(node.call(fired, ()).await?, round * Timer::ALL.len());

            node.clock().skip(3 * MINUTE).await?;
            assert_eq!(node.call(fired, ()).await?, (round + 1) * Timer::ALL.len());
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
        let timer = Timer::ALL[round % Timer::ALL.len()];
        nodes[0].call(start_timer, (timer,)).await?;
        nodes[0].clock().skip(HOUR + MINUTE).await?;
        assert_eq!(nodes[0].call(fired, ()).await?, round);
    }
    Ok(())
}

/// Computes a time-out before a skip, and begins to wait after it.
#[remote]
fn wait_with_an_old_timeout() {
    let deadline = Instant::now() + HOUR;
    thread::spawn(move || {
        let mut timeout = HOUR;
        while Instant::now() < deadline {}

        while !timeout.is_zero() {
            let _ = rustix::event::poll(&mut [], Some(&timeout.try_into().unwrap()));
            timeout = deadline - Instant::now();
        }
        count_firing();
    });
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_thread_that_never_rests_loses_no_timer(nodes: Nodes) -> peer::Result {
    nodes[0].call(wait_with_an_old_timeout, ()).await?;
    nodes[0].call(start_timer, (Timer::Sleep,)).await?;

    nodes[0].clock().skip(HOUR).await?;
    let have_both_fired = async || nodes[0].call(fired, ()).await.unwrap() == 2;
    until("the timers", have_both_fired).await;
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
    let node = &nodes[0];
    let uptime_before = uptime();
    node.clock().advance(5 * HOUR).await?;
    // A node that is listed twice skips only once.
    Clocks::of([node, node]).skip(HOUR).await?;
    node.kill().await?;
    node.clock().skip(HOUR).await?;
    node.restart().await?;
    assert_eq!(hours_ahead(node).await, 7);

    node.clock().heal().await?;
    assert_eq!(hours_ahead(node).await, 2);
    assert_eq!(hours_ahead(&nodes[1]).await, 0);

    let uptime_without_skips = node.call(uptime, ()).await? - 2 * HOUR;
    assert!((uptime_before..=uptime()).contains(&uptime_without_skips));
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn no_clock_moves_unless_all_can(nodes: Nodes) -> peer::Result {
    let plain = ct_peer!().await?;
    let skipped = Clocks::of([&nodes[0], &plain]).skip(HOUR).await;
    says(skipped.unwrap_err(), &[&plain.node(), "no clock"]);

    says(Clocks::of([]).skip(HOUR).await.unwrap_err(), &["empty"]);
    assert_eq!(hours_ahead(&nodes[0]).await, 0);
    Ok(())
}

#[peer_test(strict, timetrap = "3m")]
async fn a_run_follows_timers_from_process_to_process() -> peer::Result {
    let script =
        "n=0; while [ $n -lt 100 ]; do (sleep 3600; :); n=$((n + 1)); done; echo = $n; read _";
    let shell = start_with_clock(shell_program(script)).await;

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
        let mut file = File::create("log").unwrap();
        let mut stream = TcpStream::connect(server).unwrap();
        thread::spawn(move || -> io::Result<()> {
            loop {
                thread::sleep(HOUR);

                stream.write_all(b"?")?;
                stream.read_exact(&mut [0])?;
                file.write_all(b"1")?;
                file.sync_all()?;
                count_firing();
            }
        });
    }

    fn answer_each_byte(mut stream: TcpStream, latency: Duration) -> io::Result<()> {
        loop {
            stream.read_exact(&mut [0])?;
            thread::sleep(latency);
            stream.write_all(b"!")?;
        }
    }

    #[peer_test(nodes = 1, clocks, disks, strict, exclusive)]
    async fn a_run_waits_for_a_disk_and_for_a_server_without_a_clock(nodes: Nodes) -> peer::Result {
        let latency = Duration::from_millis(5);
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let server = listener.local_addr()?;
        nodes[0].call(work_hourly, (server,)).await?;
        let (stream, _) = listener.accept()?;
        thread::spawn(move || answer_each_byte(stream, latency));
        nodes[0].disk().delay_syncs(40 * latency).await?;

        nodes[0].clock().run_for(3 * HOUR + 10 * MINUTE).await?;
        assert_eq!(nodes[0].call(fired, ()).await?, 3);
        Ok(())
    }
}
