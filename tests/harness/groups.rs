//! Runs the suite `suite_groups` as a user does, and checks groups, hooks, rounds and verdicts.
//! Golden files have the facts of its results, and then its trace: what happened in which order.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::events::{JSON, assert_interrupted, assert_verdict, events, results, string};
use crate::facts::Scenario;
use crate::golden;
use rustix::process::{Pid, Signal};
use support::dumps::location_in;
use support::runs::{ABANDONED_AFTER, assert_has_line, lines_with, mentions};
use support::suite::{executable, suite};
use support::{DEADLINE, Folder, Ran, run, within, without_harness};

fn groups(arguments: &[&str]) -> Command {
    suite("suite_groups", arguments)
}

/// Runs a scenario. Returns its output and its facts.
fn outcome(scenario: &str, arguments: &[&str]) -> (Ran, String) {
    let filter = format!("{scenario}::");
    Scenario::new("groups", scenario).run(&mut groups(&[&[&*filter], arguments].concat()))
}

/// Runs a scenario one test at a time, and compares all lines. Then runs it concurrently, with
/// tests in any order.
fn compare(scenario: &str, passes: bool) {
    compare_with(scenario, passes, &[]);
}

fn compare_with(scenario: &str, passes: bool, arguments: &[&str]) {
    let in_order = [arguments, &["--test-threads=1"]].concat();
    // Both runs mostly wait, so they run at the same time.
    let (one_by_one, side_by_side) = std::thread::scope(|scope| {
        let side_by_side = scope.spawn(|| outcome(scenario, arguments));
        (outcome(scenario, &in_order), side_by_side.join().unwrap())
    });
    let (ran, text) = one_by_one;
    assert_eq!(
        ran.code,
        Some(if passes { 0 } else { 101 }),
        "{}",
        ran.text()
    );
    golden::assert_same(&text, scenario, &ran);
    let (ran, text) = side_by_side;
    golden::assert_same_tests(&text, scenario, &ran);
}

#[test]
fn missing_fixtures_are_reported_before_any_test_runs() {
    for arguments in [&["--list"][..], &[]] {
        let ran = run(&mut suite("suite_refused", arguments)).failed();
        for problem in [
            "`wants_a_cluster` (refused.rs<async fn ^wants_a_cluster(_cluster: &Cluster) {}>) \
             takes `&suite_refused::Cluster`, but no `init` hook above it returns one",
            "a group can have only one `#[init_per_group]`: remove the one at refused.rs<async fn \
             ^init_per_group() -> Cluster {> or at refused.rs<async fn ^second_one() {}>",
            "`#[end_per_group]` (refused.rs<async fn ^stray() {}>) is outside of any group: \
             move it directly into a module with `#[peer_group]`",
            "`weight` of the group at refused.rs<mod ^without_init {> reserves capacity for the \
             nodes that the hook `#[init_per_group]` starts",
            "`without_init::end_per_testcase` (refused.rs<async fn ^by_reference(_status: \
             &peer::TestStatus) {}>) takes `&TestStatus`: write `TestStatus`",
            "is `shared`, so its nodes cannot join a test network",
            "runs in the process of a `shared` hook, so it cannot take `&suite_refused::Cluster`",
            "`peer::main!(weight = 3)` reserves capacity for the nodes that the hook \
             `#[init_per_suite]` starts",
        ] {
            support::says(golden::with_source(&ran.stderr), &[problem]);
        }
        assert_eq!(ran.stdout, "");
    }
}

#[test]
fn hooks_run_in_their_order() {
    compare("order", true);
}

#[test]
fn fixtures_are_passed_by_type() {
    compare("given", true);
}

#[test]
fn below_an_init_that_does_not_pass_nothing_runs() {
    compare("inits", false);
}

#[test]
fn which_hooks_run_depends_on_those_before_them() {
    compare("levels", false);
}

#[test]
fn a_repetition_ends_with_an_init_that_does_not_pass() {
    compare("stops", false);
}

#[test]
fn a_failed_end_hook_fails_its_test() {
    compare("ends", false);
}

#[test]
fn a_sequence_goes_on_until_one_fails() {
    compare("sequence", false);
}

#[test]
fn tests_wait_at_the_barriers_of_their_group() {
    compare("barriers", false);
}

#[test]
fn the_first_failed_rank_stops_the_others_and_is_reported() {
    compare_with("everywhere", false, &["--include-ignored"]);
}

#[test]
fn nodes_of_a_group_are_reported_with_its_tests() {
    compare("nodes", false);
}

#[test]
fn fixtures_are_dropped_in_a_runtime_and_may_fail() {
    compare("dropped", false);
}

#[test]
fn each_outcome_has_its_verdict() {
    compare("verdicts", false);
}

#[test]
fn a_node_that_cannot_boot_is_an_infrastructure_failure() {
    compare("infrastructure", false);
}

#[test]
fn a_panic_is_reported_with_its_test() {
    let elsewhere = "\nthread 'elsewhere'";
    let (ran, text) = outcome("panics", &["--test-threads=1"]);
    golden::assert_same(&text, "panics", &ran);
    // Standard error has only the panic that belongs to no test.
    assert_eq!(
        ran.stderr.matches("panicked at").count(),
        1,
        "{}",
        ran.stderr
    );
    ran.says(&[elsewhere, "on another thread"]);
    let many = run(&mut groups(&[
        "--ignored",
        "--exact",
        "panics::fails_after_many",
    ]))
    .failed();
    many.says(&["  no quorum at last\n", "(45 earlier panics were dropped)"]);
    assert_eq!(
        many.stdout.matches("  of three").count(),
        255,
        "{}",
        many.text()
    );
    let traced = run(groups(&["--exact", "panics::fails_by_itself"]).env("RUST_BACKTRACE", "1"));
    traced.says(&[
        "  no quorum\n  of three\n  backtrace:\n",
        "suite_groups::panics::ask_for_a_quorum\n",
    ]);
    assert!(
        !["peer_runtime::", "peer_node::", "peer_base::"]
            .iter()
            .any(|own| traced.text().contains(own)),
        "{}",
        traced.text()
    );
    let shown = run(&mut groups(&[
        "--exact",
        "panics::catches_it",
        "--nocapture",
    ]))
    .passed();
    assert!(
        shown
            .stderr
            .contains("panicked at tests/suites/groups/panics.rs:"),
        "{}",
        shown.stderr
    );
}

#[test]
fn control_characters_of_other_programs_are_escaped() {
    compare("controls", false);
    let is_shown = |c: char| !c.is_control() || "\n\t".contains(c);
    let red = "| \u{1b}[1;31mERROR no disk\u{1b}[0m\n";
    // Skips a panic with `--nocapture`: the standard library prints its message unescaped.
    for shows in [&[][..], &["--nocapture", "--skip=controls::panics"]] {
        let plain = run(&mut groups(&[&["controls::"], shows].concat()))
            .failed()
            .text();
        assert!(plain.chars().all(is_shown), "{plain:?}");
        support::says(
            &plain,
            &[
                "| ERROR no disk\n",
                r"| \u{1b}[?1049h\u{1b}[2J\u{1b}]0;mine\u{7}starts",
            ],
        );
        support::says(
            &plain,
            &[
                r"mine\u{7}no quorum",
                r"mine\u{7}no tun device here; but another one",
            ],
        );
        let coloured = run(&mut groups(
            &[&["controls::", "--color=always"], shows].concat(),
        ))
        .failed()
        .text();
        assert!(
            coloured.contains(red) && !coloured.contains("\u{1b}[?") && !coloured.contains('\r'),
            "{coloured:?}"
        );
    }
}

#[test]
fn output_of_group_nodes_is_shown_at_once() {
    let test = "nodes::of_a_group::passes";
    let shown = run(&mut groups(&["--exact", test, "--nocapture"])).passed();
    for said in ["before the first test", "in the test that passes"] {
        let is_it = |line: &&str| *line == format!("node#1 | {said}");
        assert_eq!(
            shown.stderr.lines().filter(is_it).count(),
            1,
            "{}",
            shown.text()
        );
    }
}

#[test]
fn tests_continue_when_output_is_not_read() {
    let Started { child, trace, node } = started(&["unread::of_a_test", "--nocapture"]);
    let said = || trace.recv_timeout(DEADLINE).unwrap();
    assert_eq!([said(), said()], ["Passed", "TimedOut(300ms)"]);
    let ran = output(child);
    ran.says(&[
        "[peer] ",
        " lines were dropped here: standard output was read too slowly",
    ]);
    assert_has_line(
        &ran.stdout,
        &["unread::of_a_test::hangs", "FAILED", "300ms"],
    );
    let shown = ran
        .stderr
        .lines()
        .filter(|line| line.contains(" | 000"))
        .count();
    assert!((1..20 << 6).contains(&shown), "{shown} lines");
    assert!(is_gone(node));
}

#[test]
fn a_blocked_thread_is_abandoned_while_other_tests_continue() {
    compare("blocked", false);
}

#[test]
fn a_blocked_thread_is_reported_with_its_hook() {
    let start = |scenario: &str| {
        let mut command = groups(&[&format!("abandoned::{scenario}"), JSON]);
        std::thread::spawn(move || run(&mut command))
    };
    // A thread that is only left behind fails nothing, and gets a note.
    let noted = [
        ("by_what_a_hook_left::", "init_per_group"),
        ("by_what_a_test_left", ""),
    ]
    .map(|(scenario, hook)| (start(scenario), format!("abandoned::{scenario}{hook}")));
    let failed = [
        ("by_an_init::", "init_per_group", None),
        ("by_an_end::", "end_per_group", None),
        (
            "by_an_end_of_a_test::",
            "passes",
            Some("abandoned::by_an_end_of_a_test::end_per_testcase"),
        ),
        ("by_what_was_returned::", "init_per_group", None),
    ]
    .map(|(scenario, unit, hook)| {
        (
            start(scenario),
            format!("abandoned::{scenario}{unit}"),
            hook,
        )
    });
    for (run, name, hook) in failed {
        let ran = run.join().unwrap().failed();
        let result = assert_verdict(&ran, &name, "timed_out");
        let report = string(&result["stdout"]);
        assert!(
            result["abandoned"] == true && mentions(report, "300ms") && ran.stderr.is_empty(),
            "{}",
            ran.text()
        );
        assert_eq!(
            mentions(report, "`Drop`"),
            name.contains("by_what_was_returned"),
            "{report}"
        );
        let [line] = lines_with(report, &[ABANDONED_AFTER])[..] else {
            panic!("{report}")
        };
        assert!(
            hook.map_or(!line.contains("abandoned::"), |hook| line.contains(hook)),
            "{report}"
        );
    }
    for (run, name) in noted {
        let ran = run.join().unwrap().passed();
        assert_has_line(&ran.stderr, &[&name, "10s"]);
        assert_eq!(
            (ran.stderr.lines().count(), results(&ran).len()),
            (1, 1),
            "{}",
            ran.text()
        );
    }
}

#[test]
fn a_shared_cluster_that_crashes_fails_its_group() {
    compare("crashes", false);
}

#[test]
fn rounds_end_when_their_condition_is_met() {
    let (ran, text) = outcome(
        "repeat",
        &["--test-threads=1", "--skip=by_chance", "--skip=own_seed"],
    );
    assert_eq!(ran.code, Some(101), "{}", ran.text());
    golden::assert_same(&text, "repeat", &ran);
    compare("conditions", false);
}

#[test]
fn time_traps_are_the_nearest_ones() {
    compare("traps", false);
    let test = "traps::no_trap::of_the_test_counts_all_the_same";
    let longer = run(groups(&["--exact", test, JSON]).env("PEER_TIMETRAP_FACTOR", "3")).failed();
    assert_has_line(
        string(&assert_verdict(&longer, test, "timed_out")["cause"]),
        &["1.2s"],
    );
}

#[test]
fn parallel_tests_overlap_and_later_tests_wait() {
    // Two tests wait for each other, so they pass only if they overlap.
    let (ran, happened) = golden::traced(&mut groups(&["parallel::"]));
    assert_eq!(ran.code, Some(0), "{}", ran.text());
    assert_eq!(
        happened,
        "around_a_group: nested end_per_group\naround_a_group: after\n"
    );
}

/// A running scenario.
struct Started {
    child: Child,
    /// The lines of the trace after the first one.
    trace: std::sync::mpsc::Receiver<String>,
    /// The process id of the first test's node.
    node: u32,
}

/// Starts a scenario, and waits until one of its tests has traced the process id of its node.
fn started(arguments: &[&str]) -> Started {
    let folder = Folder::new();
    let trace = folder.fifo("trace");
    let lines = std::fs::File::options()
        .read(true)
        .write(true)
        .open(&trace)
        .unwrap();
    let mut command = Command::new(executable("suite_groups"));
    command
        .args(arguments)
        .env("TRACE", &trace)
        .env("RUST_BACKTRACE", "0");
    without_harness(&mut command)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    let (said, trace) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let _folder = folder;
        BufReader::new(lines)
            .lines()
            .map_while(Result::ok)
            .all(|line| said.send(line).is_ok())
    });
    let node = trace.recv_timeout(DEADLINE).unwrap();
    let node = node.strip_prefix("node ").unwrap().parse().unwrap();
    Started { child, trace, node }
}

fn interrupt(child: &Child) {
    rustix::process::kill_process(Pid::from_child(child), Signal::INT).unwrap();
}

fn output(child: Child) -> Ran {
    within("the end of the run", move || {
        Ran::new(&child.wait_with_output().unwrap())
    })
}

fn is_gone(node: u32) -> bool {
    !Path::new(&format!("/proc/{node}")).exists()
}

#[test]
fn an_interrupt_stops_the_run_and_leaves_no_process() {
    let Started { child, node, .. } = started(&["interrupted::awaits", JSON]);
    interrupt(&child);
    let ran = output(child);
    assert_eq!(ran.code, Some(101), "{}", ran.text());
    assert_verdict(&ran, "interrupted::awaits", "interrupted");
    assert_interrupted(&ran, 1, 0);
    assert!(is_gone(node));
}

#[test]
fn after_an_interrupt_ends_run_and_nothing_else_does() {
    let Started { child, trace, node } = started(&["interrupted::in_a_group", JSON]);
    interrupt(&child);
    assert_eq!(
        trace.recv_timeout(DEADLINE).unwrap(),
        format!("end_per_group {node}")
    );
    let ran = output(child);
    assert_verdict(&ran, "interrupted::in_a_group::awaits_too", "interrupted");
    assert!(trace.try_recv().is_err() && is_gone(node));
}

/// This test also pins the wording of an interrupted run.
#[test]
fn after_an_interrupt_no_other_group_starts() {
    let Started { child, trace, node } = started(&["interrupted::before_"]);
    interrupt(&child);
    let ran = output(child);
    ran.says(&[
        "test interrupted::before_others::awaits_first ... FAILED (interrupted)",
        "`interrupted::before_others::awaits_first` was interrupted",
        "interrupted: stopping the running tests",
        "interrupted: the results so far; 2 tests had not started",
        "0 passed; 1 failed; 1 ignored",
    ]);
    assert!(is_gone(node));
    assert_eq!(trace.try_iter().collect::<Vec<_>>(), Vec::<String>::new());
}

#[test]
fn tests_below_an_interrupted_init_do_not_start() {
    let Started { child, node, .. } = started(&["interrupted::in_an_init", JSON]);
    interrupt(&child);
    let ran = output(child);
    assert_verdict(
        &ran,
        "interrupted::in_an_init::init_per_group",
        "interrupted",
    );
    assert_interrupted(&ran, 1, 2);
    assert!(is_gone(node));
}

#[test]
fn after_an_interrupt_an_end_hook_has_a_short_limit() {
    let Started { child, trace, node } = started(&["interrupted::its_end_hangs", JSON]);
    interrupt(&child);
    assert_eq!(trace.recv_timeout(DEADLINE).unwrap(), "end_per_group");
    let ran = output(child);
    let end = assert_verdict(
        &ran,
        "interrupted::its_end_hangs::end_per_group",
        "timed_out",
    );
    let location = location_in(
        "groups/interrupted.rs",
        &["mod its_end_hangs", "fn end_per_group"],
    );
    support::says(&end["cause"], &[&location, "s after the interrupt"]);
    assert_interrupted(&ran, 2, 0);
    assert!(is_gone(node));
}

#[test]
fn an_interrupt_does_not_wait_for_abandoned_threads() {
    let Started { child, trace, node } = started(&["interrupted::given_up_before_it", JSON]);
    assert_eq!(trace.recv_timeout(DEADLINE).unwrap(), "end_per_testcase");
    interrupt(&child);
    let ran = output(child);
    let result = assert_verdict(
        &ran,
        "interrupted::given_up_before_it::blocks_its_thread_too",
        "timed_out",
    );
    assert_has_line(string(&result["cause"]), &["300ms"]);
    // A run that waits for a thread gives up after 10 s, and says so.
    assert!(
        result["abandoned"] == true && !mentions(&ran.text(), "10s") && is_gone(node),
        "{}",
        ran.text()
    );
}

#[test]
fn a_second_interrupt_kills_the_run() {
    let Started { mut child, .. } = started(&["interrupted::ignores_it"]);
    // After the first interrupt, the run still waits for a test that blocks its thread.
    let ended = within("the second interrupt", move || {
        loop {
            interrupt(&child);
            if let Some(status) = child.try_wait().unwrap() {
                return status.code();
            }
            std::thread::yield_now();
        }
    });
    assert_eq!(ended, Some(130));
}

#[test]
fn a_shuffled_order_is_the_same_for_the_same_seed() {
    let order = |seed: u32| shuffled("by_chance", seed, "PEER_SEED").0;
    let first = order(1);
    assert_eq!(first, order(1));
    assert_eq!(
        shuffled("by_chance", 1, "--shuffle").0,
        shuffled("by_chance", 1, "--shuffle").0
    );
    assert!((2..10).any(|seed| order(seed) != first));
    // The tests of a nested group stay together.
    let place = |name: &str| first.lines().position(|line| line.ends_with(name)).unwrap();
    assert_eq!(place(": e").abs_diff(place(": f")), 1, "{first}");
}

/// Runs shuffled tests with these arguments and `PEER_SEED`. Returns their trace, and the seed that
/// the run reports.
fn shuffled_lines(
    filter: &str,
    arguments: &[&str],
    seed: Option<&str>,
) -> (Vec<String>, Option<u64>) {
    let mut command = groups(&[&["--test-threads=1", filter], arguments].concat());
    command.envs(seed.map(|seed| ("PEER_SEED", seed)));
    let (happened, reported) = traced(command);
    (
        happened
            .lines()
            .map(|line| line.rsplit_once("shuffles::").unwrap().1.to_owned())
            .collect(),
        reported,
    )
}

/// Returns the consecutive lines of a group, without its name.
fn together<'a>(lines: &'a [String], group: &str) -> Vec<&'a str> {
    let is_of = |line: &&String| line.starts_with(group);
    let first = lines.iter().position(|line| is_of(&line)).unwrap();
    lines[first..]
        .iter()
        .take_while(is_of)
        .map(|line| &line[group.len()..])
        .collect()
}

#[test]
fn each_round_has_an_order_of_its_own_and_a_nested_group_stays_together() {
    let (lines, seed) = shuffled_lines("shuffles::outer", &[], Some("7"));
    assert_eq!(seed, Some(7));
    assert_eq!(lines, shuffled_lines("shuffles::outer", &[], Some("7")).0);
    assert_ne!(lines, shuffled_lines("shuffles::outer", &[], Some("8")).0);
    // Each round has 4 tests, a group of 4 between its hooks, and a group of 6.
    let rounds: Vec<&[String]> = lines.chunks(16).collect();
    assert_eq!(rounds.len(), 3, "{lines:?}");
    assert!(
        rounds[0] != rounds[1] && rounds[1] != rounds[2],
        "{lines:?}"
    );
    let sorted = |mut lines: Vec<&str>| {
        lines.sort_unstable();
        lines.concat()
    };
    for round in &rounds {
        assert_eq!(
            together(round, "outer::listed::"),
            ["init", "a", "b", "c", "d", "end"],
            "{round:?}"
        );
        assert_eq!(
            sorted(together(round, "outer::mixed::")),
            "abcdef",
            "{round:?}"
        );
    }
    let (lines, seed) = shuffled_lines("shuffles::outer", &["--shuffle=7"], Some("8"));
    assert_eq!(seed, Some(7));
    assert_eq!(
        lines,
        shuffled_lines("shuffles::outer", &["--shuffle=7"], None).0
    );
    // `--shuffle` keeps the order of a sequence that has no `shuffle` itself.
    assert!(
        lines
            .chunks(16)
            .all(|round| together(round, "outer::listed::") == ["init", "a", "b", "c", "d", "end"])
    );
}

#[test]
fn a_group_uses_its_own_seed_unless_the_run_sets_one() {
    let (own, seed) = traced(groups(&["own_seed"]));
    assert_eq!(seed, None);
    assert_eq!(own, traced(groups(&["own_seed"])).0);
    assert_eq!(own, shuffled("own_seed", 42, "PEER_SEED").0);
    assert_eq!(shuffled("own_seed", 7, "--shuffle").1, Some(7));
    assert!((1..10).any(|seed| shuffled("own_seed", seed, "PEER_SEED").0 != own));
}

/// Runs the tests of this name in the order of a seed, which `by` sets. Returns their trace and the
/// reported seed.
fn shuffled(name: &str, seed: u32, by: &str) -> (String, Option<u64>) {
    if by == "--shuffle" {
        return traced(groups(&[name, &format!("--shuffle={seed}")]));
    }
    let mut groups = groups(&[name]);
    groups.env(by, seed.to_string());
    traced(groups)
}

/// Runs a suite. Returns its trace and the seed that it reports.
fn traced(mut suite: Command) -> (String, Option<u64>) {
    let (ran, trace) = golden::traced(suite.arg(JSON));
    (trace, events(&ran.passed())[0]["shuffle_seed"].as_u64())
}
