//! What a clock of its own costs a peer. Needs `redis-server`.
//!
//! `cargo bench --profile test --bench clocks`
#![allow(missing_docs, clippy::unwrap_used, reason = "a benchmark")]

use std::time::Instant;

use peer::prelude::*;
use support::bench::table::Table;

const HOUR: Duration = Duration::from_secs(3600);
const IDLE: Duration = Duration::from_secs(10);
const ROUNDS: usize = 21;
/// The states of the clock. The first has none.
const SIDES: [&str; 4] = ["no clock", "no fault", "after a skip", "an hour behind"];
/// The figures that `clocks.c` prints, in nanoseconds.
const OPERATIONS: [&str; 7] = [
    "read the wall clock",
    "read the monotonic clock",
    "read the wall clock by a system call",
    "wake an idle thread that has a wall-clock deadline",
    "exchange posts with that thread, without a pause",
    "begin a timed wait whose event is there",
    "run the program `true`",
];

#[tokio::main(flavor = "current_thread")]
async fn main() -> peer::Result {
    let (mut table, program) = (Table::new(), priv_dir()?.join("clocks"));
    let source = support::root().join("benches/clocks.c");
    support::run(
        support::command("cc")
            .args(["-O2", "-Wall", "-Wextra", "-Werror", "-o"])
            .args([&program, &source]),
    )
    .passed();
    let options = StartOptions::new()
        .program(program)
        .input(peer::Input::Fed)
        .ready(Ready::Spawned);
    let mut peers = Vec::new();
    for side in SIDES {
        peers.push(start(options.clone(), side).await?);
    }
    let mut times = OPERATIONS.map(|_| SIDES.map(|_| Vec::new()));
    for (side, peer) in peers.iter().enumerate().cycle().take(SIDES.len() * ROUNDS) {
        peer.input("\n")?;
        for of_operation in &mut times {
            of_operation[side].push(peer.next_line().await?.text().parse()?);
        }
    }
    for (name, times) in OPERATIONS.iter().zip(&times) {
        let ((scale, unit), mut floor) = (
            if name.starts_with("read") {
                (1.0, "ns")
            } else {
                (1e-3, "us")
            },
            None,
        );
        for (side, times) in SIDES.iter().zip(times) {
            floor = floor.or(Some(table.median(
                format!("{name}, {side}"),
                times,
                scale,
                unit,
                floor,
            )));
        }
    }
    for peer in peers {
        peer.stop().await?;
    }
    let port = free_port()?;
    let redis = StartOptions::new().program("redis-server").args([
        "--bind",
        "127.0.0.1",
        "--port",
        &port.to_string(),
    ]);
    let redis = redis
        .arg("--logfile")
        .arg("log")
        .own_dir(true)
        .ready(Ready::Tcp(port));
    for (name, options) in [
        ("an idle redis", &redis),
        ("200 waiting threads", &options.args(["200"])),
    ] {
        for side in SIDES {
            let share = idle_share(start(options.clone(), side).await?).await?;
            table.figure(
                format!("processor for {name}, {side}"),
                100.0 * share,
                "%",
                None,
            );
        }
    }
    let (clock, begun) = (start(redis, "no fault").await?.clock(), Instant::now());
    clock.skip(HOUR).await?;
    let skipped = Instant::now();
    clock.run_for(HOUR).await?;
    table.figure(
        "skip an hour of redis",
        1e3 * (skipped - begun).as_secs_f64(),
        "ms",
        None,
    );
    table.figure(
        "run redis for an hour",
        1e3 * skipped.elapsed().as_secs_f64(),
        "ms",
        None,
    );
    run_idle_nodes(&mut table).await
}

#[remote]
async fn wait_for_a_message() -> peer::Result {
    let mailbox = peer::mailbox::<()>("unused");
    let _timed_out = mailbox.recv_within(Duration::from_millis(1)).await;
    Ok(())
}

/// A wait for a message starts the I/O thread of a node, which has a timer of its own.
async fn run_idle_nodes(table: &mut Table) -> peer::Result {
    let nodes = peer::cluster(3, [""; 0], |_| Ok(StartOptions::new().clock(true))).await?;
    let clocks = peer::Clocks::of(&nodes);

    let mut floor = None;
    for state in ["new", "after a mailbox was used"] {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            let began = Instant::now();
            clocks.run_for(HOUR).await?;
            times.push(began.elapsed().as_secs_f64());
        }
        let name = format!("run three idle nodes for an hour, {state}");
        floor = Some(table.median(name, &times, 1e3, "ms", floor));

        nodes[0].call(wait_for_a_message, ()).await?;
    }
    Ok(())
}

async fn start(options: StartOptions, side: &str) -> peer::Result<Peer> {
    let peer = ct_peer!(options.clock(side != "no clock")).await?;
    match side {
        "after a skip" => peer.clock().skip(HOUR).await?,
        "an hour behind" => peer.clock().set_back(HOUR).await?,
        _ => {}
    }
    Ok(peer)
}

/// Returns the share of a processor that the peer and this process use together.
async fn idle_share(peer: Peer) -> peer::Result<f64> {
    let own = || {
        Duration::try_from(rustix::time::clock_gettime(
            rustix::time::ClockId::ProcessCPUTime,
        ))
        .unwrap()
    };
    let used = || processor_time(peer.os_pid().unwrap()) + own();
    // The start does not count.
    tokio::time::sleep_until((Instant::now() + IDLE / 10).into()).await;
    let before = used();
    tokio::time::sleep_until((Instant::now() + IDLE).into()).await;
    let share = used().saturating_sub(before).div_duration_f64(IDLE);
    peer.stop().await?;
    Ok(share)
}

fn processor_time(pid: u32) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task"))
        .unwrap()
        .flatten();
    let counters =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("schedstat")).ok());
    counters
        .map(|text| Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap()))
        .sum()
}
