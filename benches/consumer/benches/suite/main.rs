//! The CPU time of 200 short tests that each start redis, on `peer` and on `Command`. It includes the servers.

use std::process::{Command, Stdio};

const ROUNDS: usize = 5;

/// Builds a suite in the default test profile, and returns its executable.
fn built(suite: &str) -> String {
    let cargo =
        Command::new(env!("CARGO")).args(["test", "--no-run", "--color=never", "--test", suite]).output().unwrap();
    let said = String::from_utf8_lossy(&cargo.stderr);
    assert!(cargo.status.success(), "{said}");
    let path = said.rsplit_once('(').unwrap().1.trim_end().trim_end_matches(')');
    path.to_owned()
}

/// The CPU time of the finished descendants of this process, in ticks of the kernel.
fn ticks_of_children() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // `cutime` and `cstime`, counted from the field after the name.
    stat.rsplit_once(')').unwrap().1.split_whitespace().skip(13).take(2).map(|it| it.parse::<f64>().unwrap()).sum()
}

/// Runs the executable once for each list of arguments.
fn ticks(executable: &str, runs: &[Vec<&str>]) -> f64 {
    let before = ticks_of_children();
    for arguments in runs {
        assert!(Command::new(executable).args(arguments).stdout(Stdio::null()).status().unwrap().success());
    }
    ticks_of_children() - before
}

fn main() {
    let (on_command, on_peer) = (built("on_command"), built("on_peer"));
    let list = String::from_utf8(Command::new(&on_peer).arg("--list").output().unwrap().stdout).unwrap();
    let each: Vec<_> = list.lines().filter_map(|line| Some(vec!["--exact", line.strip_suffix(": test")?])).collect();
    // One test at a time: the home-made harness can give one port to two tests.
    for (how, runs) in [("in one process", vec![vec!["--test-threads=1"]]), ("a process for each test", each)] {
        let mut pairs: Vec<_> = (0..ROUNDS).map(|_| (ticks(&on_peer, &runs), ticks(&on_command, &runs))).collect();
        pairs.sort_by(|a, b| (a.0 / a.1).total_cmp(&(b.0 / b.1)));
        let (peer, command) = pairs[ROUNDS / 2];
        println!("{how}: {:.2} times the CPU time ({peer} and {command} ticks)", peer / command);
    }
}
