use super::*;
use crate::facts::line::LineKind;

type Lines<'a> = Vec<(u64, &'a str, &'a str)>;

fn time(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Lists the facts of a test that fails after ten seconds. `a`, `b` and `c` run the same program,
/// `shared` is shared, and `api` is the last to be ready, after 100 ms. A killed node is back after
/// 5.5 s.
fn listed(lines: &[(u64, &str, &str)], killed_at: Option<u64>) -> LogFacts {
    let nodes = ["a", "b", "c", "db", "shared", "api"].map(|name| Standing {
        role: if name.len() == 1 { "kv" } else { name }.to_owned(),
        is_shared: name == "shared",
        ready_at: time(if name == "api" { 100 } else { 20 }),
        ..Standing::of(NodeId::named(name))
    });
    let line = |&(at, node, text): &(u64, &str, &str)| Line {
        at: time(at),
        node: node.to_owned(),
        text: text.to_owned(),
        is_shown: false,
        kind: LineKind::Output,
    };
    let fault = killed_at.map(time).map(|at| Fault {
        node: None,
        text: String::new(),
        at,
        back_at: time(5500),
    });
    let sessions = Sessions {
        nodes: &nodes,
        claims: &["my_database".to_owned()],
        connections: &[],
    };
    LogFacts::of(
        sessions,
        &Vec::from_iter(lines.iter().map(line)),
        fault.as_slice(),
        time(10_000),
    )
}

#[track_caller]
fn lists(lines: &[(u64, &str, &str)], killed_at: Option<u64>, expected: &[(Kind, &str)]) {
    assert_eq!(
        Vec::from_iter(
            listed(lines, killed_at)
                .shown
                .iter()
                .map(|fact| (fact.kind, &*fact.text))
        ),
        expected
    );
}

fn everywhere(times: impl IntoIterator<Item = u64>, text: &str) -> Lines<'_> {
    times
        .into_iter()
        .flat_map(|at| ["a", "b", "c"].map(|node| (at, node, text)))
        .collect()
}

fn timer<'a>(node: &'a str, text: &'a str) -> Lines<'a> {
    (200..10_000)
        .step_by(500)
        .map(|at| (at, node, text))
        .collect()
}

#[test]
fn a_greeting_is_background_also_after_a_restart() {
    let greeting = "7:C 26 Dec 2026 13:31:49.570 # oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo";
    lists(
        &[(10, "db", greeting), (5400, "db", greeting)],
        Some(1000),
        &[],
    );
}

#[test]
fn an_error_that_the_start_of_another_node_causes_is_background() {
    let lines = [
        (60, "db", "ERROR:  no relation \"versions\""),
        (900, "db", "ERROR:  no relation \"orders\""),
    ];
    lists(&lines, None, &[(Kind::New, "no relation \"orders\"")]);
}

#[test]
fn the_background_of_one_program_hides_nothing_of_another() {
    lists(
        &[(10, "db", "WARN no disk"), (900, "api", "WARN no disk")],
        None,
        &[(Kind::New, "no disk")],
    );
}

#[test]
fn new_messages_are_in_their_order_and_before_timers() {
    let new = vec![
        (9000, "api", "WARN the pool timed out"),
        (9001, "api", "ERROR answered 503"),
    ];
    let lines = [
        timer("api", "WARN no metrics"),
        timer("api", "ERROR the job failed"),
        new,
    ]
    .concat();
    let expected = [
        (Kind::New, "the pool timed out"),
        (Kind::New, "answered 503"),
        (Kind::PeriodicError, "the job failed"),
        (Kind::PeriodicWarning, "no metrics"),
    ];
    lists(&lines, None, &expected);
}

#[test]
fn a_timer_of_all_equal_nodes_is_background_but_a_late_storm_is_not() {
    let lines = [
        everywhere([4800, 9600], "ERROR no usage report"),
        everywhere(9000..9100, "WARN retrying"),
    ]
    .concat();
    lists(&lines, None, &[(Kind::New, "retrying")]);
    let fact = &listed(&lines, None).shown[0];
    assert_eq!((fact.count, fact.nodes.len()), (300, 3));
}

#[test]
fn an_error_that_spreads_from_one_node_is_no_background() {
    let lines = [
        timer("a", "ERROR no quorum"),
        everywhere([9500], "ERROR no quorum"),
    ]
    .concat();
    lists(&lines, None, &[(Kind::PeriodicError, "no quorum")]);
}

#[test]
fn only_nodes_of_one_program_are_compared() {
    let single = vec![
        (10, "c", "WARN unknown option"),
        (10, "api", "WARN no metrics"),
    ];
    lists(
        &[everywhere([10], "WARN no TLS"), single].concat(),
        None,
        &[(Kind::Deviant, "unknown option")],
    );
}

#[test]
fn what_follows_a_fault_is_marked_and_comes_later() {
    let lines = [
        (1001, "a", "ERROR refused"),
        (5400, "b", "WARN torn record"),
        (8000, "b", "WARN stale read"),
    ];
    lists(
        &lines,
        Some(1000),
        &[
            (Kind::New, "stale read"),
            (Kind::AfterFault, "refused"),
            (Kind::AfterFault, "torn record"),
        ],
    );
}

#[test]
fn a_line_of_a_shared_node_comes_last_unless_it_names_the_test() {
    let lines = [
        (50, "shared", "[7] ERROR:  deadlock"),
        (200, "shared", "[7] ERROR:  duplicate key"),
        (300, "shared", "[8] me@my_database ERROR:  deadlock"),
    ];
    lists(
        &lines,
        None,
        &[(Kind::New, "deadlock"), (Kind::OfAnyTest, "duplicate key")],
    );
}

#[test]
fn further_messages_are_counted() {
    let facts = listed(
        &["WARN a", "WARN b", "WARN c", "WARN d", "WARN e", "WARN f"].map(|text| (200, "a", text)),
        None,
    );
    assert_eq!((facts.shown.len(), facts.left_out), (5, 1));
}

#[test]
fn neither_a_panic_nor_a_later_line_is_a_fact() {
    let lines = [
        (200, "a", "thread 'kv' panicked at src/kv.rs:3:5:"),
        (300, "b", "ERROR no leader"),
        (
            400,
            "a",
            "assertion `left == right` failed: three are a quorum",
        ),
        (500, "", "ERROR the test has logged this"),
        (10_001, "a", "ERROR after the failure"),
    ];
    lists(&lines, None, &[(Kind::New, "no leader")]);
}

#[test]
fn bursts_are_periodic_and_a_back_off_is_not() {
    let retries = [200, 1200, 3200, 7200]
        .map(|at| (at, "api", "WARN retrying"))
        .to_vec();
    let lines = [timer("api", "WARN no metrics").repeat(2), retries].concat();
    lists(
        &lines,
        None,
        &[
            (Kind::New, "retrying"),
            (Kind::PeriodicWarning, "no metrics"),
        ],
    );
}
