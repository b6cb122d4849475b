//! The groups, hooks, flags and variables of `peer::main!()` at 977579c.

use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use peer::prelude::*;
use peer::TestStatus;

#[init_per_suite]
async fn version() -> u8 {
    1
}

#[end_per_suite]
async fn finish(version: &u8) {
    assert_eq!(*version, 1);
}

#[peer_group(sequence, timetrap = "1m", weight = 1)]
mod hooks {
    use super::*;

    static INITS: AtomicU32 = AtomicU32::new(0);

    #[init_per_group]
    async fn start() -> peer::Result<Peer> {
        init_per_group().await;
        Ok(ct_peer!().await?)
    }

    /// A helper, despite its name.
    async fn init_per_group() {
        INITS.fetch_add(1, Ordering::Relaxed);
    }

    #[init_per_testcase]
    async fn init_per_testcase() -> u32 {
        INITS.fetch_add(1, Ordering::Relaxed)
    }

    #[peer_test]
    async fn each_runs_once(node: &Peer, inits: &u32) {
        assert_eq!((node.state(), *inits, INITS.load(Ordering::Relaxed)), (PeerState::Running, 1, 2));
    }

    #[end_per_testcase]
    async fn judge(status: TestStatus) {
        assert!(!matches!(status, TestStatus::Failed { .. } | TestStatus::TimedOut(_) | TestStatus::Skipped(_)));
    }

    #[end_per_group]
    async fn stop(node: &Peer) -> peer::Result {
        Ok(node.stop().await?)
    }
}

#[peer_group(parallel, shuffle = 3, repeat_until_all_ok = 2)]
mod rounds {
    #[peer::peer_test(repeat_until_any_fail = 2)]
    #[should_panic(expected = "on purpose")]
    async fn panics() {
        panic!("on purpose");
    }
}

/// The tests that the flags select.
mod input {
    use super::*;

    #[peer_test]
    async fn a() {}

    #[peer_test(repeat_until_any_ok = 1)]
    async fn b() {}

    #[peer_test(repeat_until_all_fail = 1)]
    async fn c() {}

    #[peer_test(nodes = 1)]
    async fn d(_nodes: Nodes) {
        println!("directory {}", priv_dir().unwrap().display());
    }

    #[peer_test]
    #[ignore = "run by `flags`"]
    async fn skips() {
        skip("no tape");
    }

    #[peer_test(nodes = 1, timetrap = "50ms")]
    #[ignore = "run by `variables`"]
    async fn hangs(_nodes: Nodes) {
        std::future::pending::<()>().await;
    }
}

#[track_caller]
fn run(arguments: &str, variables: &[(&str, &str)], code: i32, part: &str) -> String {
    let (mut command, directory) = (Command::new(std::env::current_exe().unwrap()), priv_dir().unwrap());
    command.env_clear().env("XDG_RUNTIME_DIR", &directory).env("PEER_DUMP_DIR", "").envs(variables.iter().copied());
    let output = command.current_dir(directory).args(arguments.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && text.contains(part), "{arguments} {variables:?}: {part}\n{text}");
    text
}

#[peer_test]
async fn flags() -> peer::Result {
    for (arguments, part) in [
        ("input::a input::b", "2 passed"),
        ("input::a -j2 input::b -- input::c", "3 passed"),
        ("input:: --exact", "0 passed"),
        ("input:: --skip ::a --skip=::b", "2 passed; 0 failed; 2 ignored"),
        ("input::skips --ignored", "no tape"),
        ("input::skips input::a --include-ignored", "no tape"),
        ("--list --format terse --ignored", "input::skips: test"),
        ("--bench", "running 0 tests"),
        ("input::a --test --show-output --force-run-in-process -Z unstable-options -Zunstable-options", "1 passed"),
        ("input::a --nocapture --no-capture --jobs 1 --jobs=2 --test-threads 1 -qj 3 --quiet", "1 passed"),
        ("input::a --color never --color auto --color=always", "\x1b["),
        ("input::a --format pretty --format json", r#""event":"ok""#),
        ("--report-time=plain --report-time=colored --report-time input::a", "s>"),
        ("--shuffle input::a", ""),
        ("input::a --logfile log", ""),
        ("-h", "--jobs"),
        ("--help", "--junit"),
    ] {
        run(arguments, &[], 0, part);
    }
    assert!(std::fs::read_to_string(priv_dir()?.join("log"))?.contains("1 passed"));
    run("input::a --junit report.xml", &[], if cfg!(feature = "optional") { 0 } else { 2 }, "");
    run("--quux", &[], 2, "--quux");
    Ok(())
}

#[peer_test]
async fn a_seed_keeps_its_order() {
    for (flag, seed) in [("--shuffle=7", "1"), ("--shuffle-seed 7", "1"), ("--shuffle", "7")] {
        let text = run(&format!("input:: {flag}"), &[("RUST_TEST_THREADS", "1"), ("PEER_SEED", seed)], 0, "");
        let order: String = text.lines().filter_map(|line| line.strip_prefix("test input::")?.get(..1)).collect();
        assert_eq!(order, "dahsbc");
    }
}

#[peer_test]
async fn variables() -> peer::Result {
    run("input::d", &[("PEER_BOOT_DEBUG", "1"), ("RUST_TEST_NOCAPTURE", "1")], 0, "");
    run("input::d", &[("PEER_BOOT_DEBUG", "1"), ("PEER_DEBUG", "no-such-node")], 0, "");
    run(
        "input::d",
        &[("PEER_JOBS", " 2 "), ("PEER_PLACEMENT", "here"), ("PEER_OTP", "1"), ("CI", "true")],
        0,
        "1 passed",
    );
    run("input::a", &[("CLICOLOR_FORCE", "1")], 0, "\x1b[");
    run("input::a", &[("PEER_JOBS", "many")], 2, "PEER_JOBS");
    let text = run("input::d --nocapture", &[("PEER_KEEP_DIRS", "1"), ("NO_COLOR", "1")], 0, "1 passed");
    std::fs::remove_dir_all(text.lines().find_map(|line| line.strip_prefix("directory ")).unwrap())?;
    let dumps = priv_dir()?.join("dumps").display().to_string();
    run("input::hangs --ignored", &[("PEER_TIMETRAP_FACTOR", "10"), ("PEER_DUMP_DIR", &dumps)], 101, "");
    Ok(())
}

peer::main!(timetrap = "2m", weight = 1);
