use super::*;

fn time(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Ranks the lines of three nodes that boot for 100 ms and all log, in a test that fails after ten seconds.
fn ranked(lines: &[(u64, &str, &str)], killed_at: Option<u64>) -> LogFacts {
    let booted = |name| Standing { boots: vec![time(0)..time(100)], ..Standing::of(NodeId::named(name)) };
    let line = |&(at, node, text): &(u64, &str, &str)| Line {
        at: time(at),
        node: node.to_owned(),
        text: text.to_owned(),
        is_shown: false,
        kind: LineKind::Output,
    };
    let output: Vec<_> = ["a", "b", "c"].map(|node| (0, node, "INFO up")).iter().chain(lines).map(line).collect();
    let fault = killed_at.map(|at| Fault {
        node: None,
        text: "kill".to_owned(),
        at: time(at),
        end: time(at),
        back_at: time(7500),
    });
    LogFacts::of(&["a", "b", "c"].map(booted), &output, fault.as_slice(), time(10_000))
}

fn texts(facts: &LogFacts) -> Vec<&str> {
    facts.shown.iter().map(|fact| &*fact.text).collect()
}

fn everywhere(times: impl IntoIterator<Item = u64>, text: &str) -> Vec<(u64, &str, &str)> {
    times.into_iter().flat_map(|at| ["a", "b", "c"].map(|node| (at, node, text))).collect()
}

#[test]
fn a_single_warning_outranks_the_noise_of_all_nodes() {
    let mut lines = everywhere((200..10_000).step_by(500), "ERROR metrics are off");
    lines.extend(everywhere([50], "WARN no TLS"));
    lines.push((300, "b", "WARN failed to persist blob 7"));
    let facts = ranked(&lines, None);
    assert_eq!(texts(&facts), ["failed to persist blob 7", "metrics are off"]);
    assert_eq!((facts.shown[1].count, facts.shown[1].nodes.len(), facts.left_out), (60, 3, 0));
}

#[test]
fn a_slow_timer_of_all_nodes_is_routine_but_a_single_late_error_is_not() {
    let mut lines = everywhere([4800, 9600], "ERROR no usage report");
    lines.extend((200..10_000).step_by(500).map(|at| (at, "b", "WARN oversized frame")));
    lines.extend(everywhere([9500], "ERROR quorum lost"));
    lines.extend(everywhere([5000], "WARN stale read"));
    assert_eq!(texts(&ranked(&lines, None)), ["quorum lost", "oversized frame", "stale read", "no usage report"]);
}

#[test]
fn an_error_that_spreads_from_one_node_is_not_routine() {
    let mut lines: Vec<_> = (200..9000).step_by(500).map(|at| (at, "a", "ERROR no quorum")).collect();
    lines.extend([everywhere([9500], "ERROR no quorum"), everywhere([5000], "WARN stale read")].concat());
    assert_eq!(texts(&ranked(&lines, None)), ["no quorum", "stale read"]);
}

#[test]
fn a_lost_connection_during_the_boot_comes_after_other_warnings() {
    let lines = [vec![(50, "a", "ERROR connection refused")], everywhere([3000], "WARN stale read")].concat();
    assert_eq!(texts(&ranked(&lines, None)), ["stale read", "connection refused"]);
}

#[test]
fn a_warning_of_the_boot_stands_out_only_on_a_single_node() {
    let lines = [everywhere([50], "WARN no TLS"), vec![(50, "c", "WARN unknown option")]].concat();
    assert_eq!(texts(&ranked(&lines, None)), ["unknown option"]);
}

#[test]
fn a_storm_that_begins_late_outranks_one_that_was_always_there() {
    let lines =
        [everywhere((200..10_000).step_by(100), "WARN slow tick"), everywhere(9000..9100, "WARN retrying")].concat();
    assert_eq!(texts(&ranked(&lines, None)), ["retrying", "slow tick"]);
}

#[test]
fn what_follows_a_fault_is_marked_and_comes_last() {
    let mut lines = everywhere((200..10_000).step_by(500), "WARN slow tick");
    lines.extend([60, 1001, 9000].map(|at| (at, "a", "ERROR connection refused")));
    lines.extend([(1500, "b", "WARN dropped the end of the log"), (8000, "b", "WARN stale read")]);
    let facts = ranked(&lines, Some(1000));
    assert_eq!(texts(&facts), ["stale read", "slow tick", "dropped the end of the log", "connection refused"]);
    assert_eq!(facts.shown.iter().map(|it| it.follows.is_some()).collect::<Vec<_>>(), [false, false, true, true]);
}

#[test]
fn noise_leaves_room_for_what_follows_a_fault() {
    let noise = ["WARN a", "WARN b", "WARN c", "WARN d", "WARN e", "WARN f"].map(|text| (200, "a", text));
    let facts = ranked(&[&noise[..], &[(1500, "b", "WARN torn record")]].concat(), Some(1000));
    assert_eq!((texts(&facts), facts.left_out), (vec!["a", "b", "c", "d", "torn record"], 2));
}

#[test]
fn neither_a_panic_nor_a_later_line_is_a_fact() {
    let lines = [
        (200, "a", "thread 'kv' panicked at src/kv.rs:3:5:"),
        (300, "b", "ERROR no leader"),
        (400, "a", "assertion `left == right` failed: three are a quorum"),
        (500, "", "ERROR the test has logged this"),
        (10_001, "a", "ERROR after the failure"),
    ];
    assert_eq!(texts(&ranked(&lines, None)), ["no leader"]);
}

#[test]
fn a_lost_connection_long_after_a_restart_is_not_marked() {
    assert_eq!(ranked(&[(9900, "a", "ERROR connection refused")], Some(1000)).shown[0].follows, None);
}

#[test]
fn after_a_fault_a_lost_connection_is_the_least_notable() {
    let lines = [vec![(1001, "a", "ERROR connection refused")], everywhere([1500], "WARN torn record")].concat();
    assert_eq!(texts(&ranked(&lines, Some(1000))), ["torn record", "connection refused"]);
}

#[test]
fn a_single_warning_comes_first_whenever_the_warnings_of_the_start_are_read() {
    for read_at in [50, 150] {
        let mut lines = everywhere([read_at], "WARN TLS is off");
        lines.extend(everywhere((110..10_000).step_by(20), "WARN the heartbeat is slow"));
        lines.push((9990, "b", "WARN failed to persist blob"));
        let facts = ranked(&lines, None);
        let [first, .., last] = &facts.shown[..] else { panic!("{facts:?}") };
        assert_eq!((&*first.text, &first.nodes[..]), ("failed to persist blob", &[NodeId::named("b")][..]));
        assert_eq!((&*last.text, last.nodes.len()), ("the heartbeat is slow", 3));
    }
}

#[test]
fn equal_errors_of_redis_replicas_are_one_fact_whenever_the_warnings_of_the_start_are_read() {
    const REFUSED: &str = "Error condition on socket for SYNC: Connection refused";
    let [first, second] = [32606, 32611].map(|pid| format!("{pid}:S 26 Dec 2026 13:31:49.572 # {REFUSED}"));
    for read_at in [50, 150] {
        let warning = "32606:S 26 Dec 2026 13:31:49.570 # WARNING Memory overcommit must be enabled!";
        let mut lines = everywhere([read_at], warning);
        lines.extend([(read_at, "b", &*first), (read_at, "c", &*second)]);
        let facts = ranked(&lines, None);
        let errors = facts.shown.iter().filter(|it| it.level == Level::Error).map(|it| (&*it.text, &it.nodes[..]));
        assert_eq!(errors.collect::<Vec<_>>(), [(REFUSED, &["b", "c"].map(NodeId::named)[..])]);
    }
}
