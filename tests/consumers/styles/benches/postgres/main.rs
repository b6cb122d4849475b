//! Times 50 PostgreSQL tests under nextest, in four ways. PostgreSQL refuses to run as root, and must be in `PATH`.

use std::process::Command;
use std::time::Instant;

const WAYS: [&str; 4] = ["command_initdb", "command_copy", "shared_server", "prepared_directory"];
const ROUNDS: usize = 3;

fn nextest(arguments: &[&str]) -> f64 {
    let (mut cargo, start) = (Command::new(env!("CARGO")), Instant::now());
    let output =
        cargo.args(["nextest", "run", "-p", "styles", "--test", "bench_postgres"]).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    start.elapsed().as_secs_f64()
}

fn main() {
    nextest(&["--no-run"]);
    let rounds: Vec<_> = (0..ROUNDS).map(|_| WAYS.map(|way| nextest(&[&format!("{way}::")]))).collect();
    let median = |way: usize| {
        let mut times: Vec<_> = rounds.iter().map(|round| round[way]).collect();
        times.sort_by(f64::total_cmp);
        times[ROUNDS / 2]
    };
    println!("{:<20} {:>8} {:>10} {:>10}", "", "seconds", "to initdb", "to copy");
    for (way, name) in WAYS.iter().enumerate() {
        println!("{name:<20} {:>8.1} {:>10.2} {:>10.2}", median(way), median(way) / median(0), median(way) / median(1));
    }
}
