//! What a clock of its own costs a peer. Needs `redis-server`.
//!
//! `cargo bench --profile test --bench clocks`
#![allow(missing_docs, clippy::unwrap_used, reason = "a benchmark")]

use std::time::Instant;

use peer::prelude::*;
use support::bench::table::{Table, compared};

const HOUR: Duration = Duration::from_secs(3600);
const IDLE: Duration = Duration::from_secs(10);
const ROUNDS: usize = 21;
/// The figures that `clocks.c` prints, in nanoseconds.
const OPERATIONS: [&str; 5] = [
    "read the wall clock",
    "read the monotonic clock",
    "read the wall clock by a system call",
    "wake a thread that has a wall-clock deadline",
    "run the program `true`",
];

#[tokio::main(flavor = "current_thread")]
async fn main() -> peer::Result {
    let (mut table, program) = (Table::new(), priv_dir()?.join("clocks"));
    let source = support::root().join("benches/clocks.c");
    support::run(support::command("cc").args(["-O2", "-Wall", "-Wextra", "-Werror", "-o"]).args([&program, &source]))
        .passed();
    let options = StartOptions::new().program(program).input(peer::Input::Fed).ready(Ready::Spawned);
    let peers = [start(options.clone(), false).await?, start(options.clone(), true).await?];
    let mut times = OPERATIONS.map(|_| [Vec::new(), Vec::new()]);
    for (side, peer) in peers.iter().enumerate().cycle().take(2 * ROUNDS) {
        peer.input("\n")?;
        for of_operation in &mut times {
            of_operation[side].push(peer.next_line().await?.text().parse()?);
        }
    }
    for (name, [plain, faulty]) in OPERATIONS.iter().zip(&times) {
        let (scale, unit) = if name.starts_with("read") { (1.0, "ns") } else { (1e-3, "us") };
        let floor = table.median(format!("{name}, plain"), plain, scale, unit, None);
        table.median(*name, faulty, scale, unit, Some(floor));
    }
    let port = free_port()?;
    let redis = StartOptions::new().program("redis-server").args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
    let idle = ["processor for an idle redis", "processor for a thread that waits for a wall-clock deadline"];
    for (name, options) in idle.iter().zip([redis.own_dir(true).ready(Ready::Tcp(port)), options.args(["wait"])]) {
        for (suffix, has_clock) in [(", plain", false), ("", true)] {
            let share = idle_share(start(options.clone(), has_clock).await?).await?;
            table.figure(format!("{name}{suffix}"), 100.0 * share, "%", None);
        }
    }
    let rows = OPERATIONS.iter().chain(&idle).map(|name| compared(name, name, &format!("{name}, plain")));
    table.markdown(&["", "with a clock", "without", "ratio"], rows);
    Ok(())
}

/// Starts a peer, whose clock is an hour behind if it has one.
async fn start(options: StartOptions, has_clock: bool) -> peer::Result<Peer> {
    let peer = ct_peer!(options.clock(has_clock)).await?;
    if has_clock {
        peer.clock().set_back(HOUR).await?;
        peer.restart().await?;
    }
    Ok(peer)
}

/// Returns the share of a processor that the peer and this process use together.
async fn idle_share(peer: Peer) -> peer::Result<f64> {
    let used = || processor_time(peer.os_pid().unwrap()) + processor_time(std::process::id());
    let before = used();
    tokio::time::sleep_until((Instant::now() + IDLE).into()).await;
    let share = used().saturating_sub(before).div_duration_f64(IDLE);
    peer.stop().await?;
    Ok(share)
}

fn processor_time(pid: u32) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
    let counters = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("schedstat")).ok());
    counters.map(|text| Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap())).sum()
}
