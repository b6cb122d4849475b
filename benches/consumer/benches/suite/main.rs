//! The CPU time of 200 short tests that each start redis, on `peer` and on `Command`. It includes
//! the servers. Also the CPU time of the last 500 of 2,000 plain tests in one process, and that of
//! the first 500. And that of a plain test in its own process, with and without 56 MB of further
//! symbol names.

mod ticks;

use std::process::{Command, Stdio};

const ROUNDS: usize = 5;

/// Builds a suite in the default test profile, and returns its executable.
fn built(suite: &str) -> String {
    let cargo = Command::new(env!("CARGO"))
        .args(["test", "--no-run", "--color=never", "--test", suite])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&cargo.stderr);
    assert!(cargo.status.success(), "{said}");
    let path = said
        .rsplit_once('(')
        .unwrap()
        .1
        .trim_end()
        .trim_end_matches(')');
    path.to_owned()
}

/// Runs the executable once for each list of arguments.
fn ticks(executable: &str, runs: &[Vec<&str>]) -> f64 {
    let before = ticks::read()[1];
    for arguments in runs {
        assert!(
            Command::new(executable)
                .args(arguments)
                .stdout(Stdio::null())
                .status()
                .unwrap()
                .success()
        );
    }
    ticks::read()[1] - before
}

/// Prints a ratio of CPU times.
fn print(what: &str, (measured, baseline): (f64, f64), aim: f64) {
    println!(
        "{what}: {:.2} times the CPU time ({measured} and {baseline} ticks); the aim is {aim}",
        measured / baseline
    );
}

fn main() {
    with_redis();
    last_against_first();
    with_more_symbols();
}

fn with_more_symbols() {
    let names = format!("{}/symbols", env!("CARGO_TARGET_TMPDIR"));
    let add = |number| format!("--add-symbol=_ZN{number:0196}=.text:1,local,function\n");
    std::fs::write(&names, (0..280_000).map(add).collect::<String>()).unwrap();
    for (what, suite, test) in [
        ("a directory", "many", "a::a::a::test"),
        ("redis", "on_peer", "tests::a::a"),
    ] {
        let small = built(suite);
        let large = small.replace(&format!("/{suite}-"), "/large-");
        assert!(
            Command::new("objcopy")
                .args([&format!("@{names}"), &small, &large])
                .status()
                .unwrap()
                .success()
        );
        let runs = vec![vec!["--exact", test]; 100];
        let pairs = (0..ROUNDS).map(|_| (ticks(&large, &runs), ticks(&small, &runs)));
        let sums = pairs.fold((0.0, 0.0), |sums, pair| (sums.0 + pair.0, sums.1 + pair.1));
        print(
            &format!("a plain test with {what} and more symbols"),
            sums,
            1.0,
        );
        std::fs::remove_file(large).unwrap();
    }
}

fn last_against_first() {
    let (many, mut last, mut first) = (built("many"), 0.0, 0.0);
    // The rounds are summed, because 500 tests take only a few dozen ticks.
    for _ in 0..ROUNDS {
        let run = Command::new(&many)
            .args(["--test-threads=1", "--nocapture"])
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&run.stderr);
        assert!(run.status.success(), "{said}");
        let at: Vec<f64> = said
            .lines()
            .filter_map(|line| line.strip_prefix("ticks: ")?.parse().ok())
            .collect();
        first += at[1] - at[0];
        last += at[3] - at[2];
    }
    print(
        "the last 500 of 2,000 plain tests against the first 500",
        (last, first),
        1.0,
    );
}

fn with_redis() {
    let (on_command, on_peer) = (built("on_command"), built("on_peer"));
    let list = String::from_utf8(
        Command::new(&on_peer)
            .arg("--list")
            .output()
            .unwrap()
            .stdout,
    )
    .unwrap();
    let each: Vec<_> = list
        .lines()
        .filter_map(|line| Some(vec!["--exact", line.strip_suffix(": test")?]))
        .collect();
    // One test at a time: the home-made harness can give one port to two tests.
    for (how, runs, aim) in [
        ("in one process", vec![vec!["--test-threads=1"]], 1.3),
        ("a process for each test", each, 1.75),
    ] {
        let mut pairs: Vec<_> = (0..ROUNDS)
            .map(|_| (ticks(&on_peer, &runs), ticks(&on_command, &runs)))
            .collect();
        pairs.sort_by(|a, b| (a.0 / a.1).total_cmp(&(b.0 / b.1)));
        print(how, pairs[ROUNDS / 2], aim);
    }
}
