//! Runs the suite of `unchanged` on other hosts, and compares its verdicts with those on this
//! machine.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use support::*;

/// Returns the line of each test, with its name and its verdict, and the whole output.
fn verdicts(
    placement: &str,
    set: impl FnOnce(&mut Command) -> &mut Command,
) -> (BTreeSet<String>, String) {
    let (mut command, slots) = (
        Command::new(std::env::current_exe().unwrap()),
        Folder::new(),
    );
    // With the usual 256 slots, the containers of all tests would start at once, and starve each
    // other's calls.
    without_harness(&mut command)
        .env("PEER_JOBS", "16")
        .env("XDG_RUNTIME_DIR", slots.path(""));
    command
        .args(["placed_suite::", "--include-ignored"])
        .env("PEER_PLACEMENT", placement);
    let ran = run_within(Duration::from_secs(4 * 60), set(&mut command)).failed();
    // Other lines say that a test takes long.
    let is_verdict =
        |line: &&str| line.starts_with("test placed_suite::") && line.contains(" ... ");
    let verdicts: BTreeSet<_> = ran
        .stdout
        .lines()
        .filter(is_verdict)
        .map(str::to_owned)
        .collect();
    assert_eq!(verdicts.len(), 41, "{}", ran.text());

    // Equal verdicts prove nothing if the tests fail on both sides, or for other reasons.
    let count = |verdict: &str| {
        verdicts
            .iter()
            .filter(|line| line.contains(verdict))
            .count()
    };
    assert_eq!(
        [" ... ok", " ... ignored"].map(count),
        [36, 1],
        "{}",
        ran.text()
    );
    ran.says(&["a row is missing", "| line 2", "no quorum"]);
    (verdicts, ran.text())
}

/// Runs the suite on the hosts that `placement` names. `set` prepares the environment. This can
/// take a minute, so the calling test needs a longer `timetrap` than the default.
pub(crate) fn all_is_the_same(placement: &str, set: impl FnOnce(&mut Command) -> &mut Command) {
    let ((there, output_there), (here, output_here)) =
        (verdicts(placement, set), verdicts("", |command| command));
    let other: Vec<_> = there.symmetric_difference(&here).collect();
    assert!(
        other.is_empty(),
        "{placement}: {other:#?}\nthere:\n{output_there}\nhere:\n{output_here}"
    );
}

#[peer::test]
async fn each_host_behind_ssh_adds_slots() {
    let slots = |placement: &str, flags: &[&str]| {
        // With one processor, the free memory does not decide.
        let mut command = command("taskset");
        command
            .args(["--cpu-list", &rustix::thread::sched_getcpu().to_string()])
            .arg(std::env::current_exe().unwrap());
        command
            .args(["--format=json", "no_such_test"])
            .args(flags)
            .env("PEER_PLACEMENT", placement);
        let ran = run(command
            .env_remove("PEER_JOBS")
            .env_remove("RUST_TEST_THREADS"));
        let started: serde_json::Value =
            serde_json::from_str(ran.stdout.lines().next().unwrap()).unwrap();
        started["slots"].as_u64().unwrap()
    };
    let here = slots("", &[]);
    assert_eq!(slots("ssh:a,b,a", &[]), 2 * here);
    assert_eq!(slots(" SSH: a, Ssh:a,A,Here", &[]), 3 * here);
    assert_eq!([slots(" ", &[]), slots("Off", &[])], [here, here]);
    assert_eq!(slots("docker:a,b", &[]), here);
    assert_eq!(slots("ssh:a,b", &["--jobs=3"]), 3);
}
