//! Times the tests of each library under nextest. pgtemp needs PostgreSQL's programs in `PATH`, and
//! `sudo` under root.

use std::process::Command;
use std::time::Instant;

use peer::block_on;
use peer::servers::postgres;

const ROUNDS: usize = 3;

fn nextest(argument: &str, url: &str) -> f64 {
    let (mut cargo, start) = (Command::new(env!("CARGO")), Instant::now());
    let output = cargo
        .args(["nextest", "run", "--test", "suite", argument])
        .env("DATABASE_URL", url)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    start.elapsed().as_secs_f64()
}

fn main() -> peer::Result {
    let (usual, fast) = (
        block_on(postgres().start())?,
        block_on(postgres().setting("fsync", "off").start())?,
    );
    let ways = [
        ("peer", "peer_", ""),
        ("sqlx::test", "sqlx_", usual.url()),
        ("sqlx::test, fsync=off", "sqlx_", fast.url()),
        ("pgtemp", "pgtemp_", ""),
    ];
    nextest("--no-run", "");
    let rounds: Vec<_> = (0..ROUNDS)
        .map(|_| ways.map(|(_, filter, url)| nextest(filter, url)))
        .collect();
    let median = |way: usize| {
        let mut times: Vec<_> = rounds.iter().map(|round| round[way]).collect();
        times.sort_by(f64::total_cmp);
        times[ROUNDS / 2]
    };
    println!("{:<24} {:>8} {:>12}", "", "seconds", "peer to it");
    for (way, (name, ..)) in ways.iter().enumerate() {
        println!(
            "{name:<24} {:>8.1} {:>12.2}",
            median(way),
            median(0) / median(way)
        );
    }
    Ok(())
}
