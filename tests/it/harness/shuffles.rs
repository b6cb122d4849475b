//! The order of shuffled tests, and its seed.

use std::process::Command;

use peer::peer_test;
use support::{Ran, run};

use super::events::{JSON, events};
use super::suites::{main_suite, run_traced};

/// What a run tells about its order.
struct Order {
    /// The lines of its trace.
    lines: Vec<String>,
    /// The seed that it reports.
    seed: Option<u64>,
}

fn order_of(command: &mut Command) -> Order {
    let (ran, trace) = run_traced(command.arg(JSON));
    let events = events(&ran.passed());
    Order {
        lines: trace.lines().map(str::to_owned).collect(),
        seed: events[0]["shuffle_seed"].as_u64(),
    }
}

fn order_with_variable(filter: &str, seed: u32) -> Order {
    order_of(main_suite(&[filter]).env("PEER_SEED", seed.to_string()))
}

fn order_with_flag(filter: &str, seed: u32) -> Order {
    order_of(&mut main_suite(&[filter, &format!("--shuffle={seed}")]))
}

#[peer_test]
fn a_shuffled_order_is_the_same_for_the_same_seed() {
    let by_variable = |seed| order_with_variable("by_chance", seed).lines;
    let first = by_variable(1);
    assert_eq!(by_variable(1), first);
    assert!((2..10).any(|seed| by_variable(seed) != first));

    let by_flag = |seed| order_with_flag("by_chance", seed).lines;
    assert_eq!(by_flag(1), by_flag(1));

    // The tests of a nested group stay together.
    let position = |test: &str| first.iter().position(|line| line.ends_with(test)).unwrap();
    assert_eq!(position(": e").abs_diff(position(": f")), 1, "{first:?}");
}

#[peer_test]
fn a_group_uses_its_own_seed_unless_the_run_sets_one() {
    let own = order_of(&mut main_suite(&["own_seed"]));
    assert_eq!(own.seed, None);
    assert_eq!(order_of(&mut main_suite(&["own_seed"])).lines, own.lines);
    // The group has `shuffle = 42`.
    assert_eq!(order_with_variable("own_seed", 42).lines, own.lines);

    assert_eq!(order_with_flag("own_seed", 7).seed, Some(7));
    assert!((1..10).any(|seed| order_with_variable("own_seed", seed).lines != own.lines));
}

/// Each round of `shuffles::outer` has 4 tests, a group of 4 between its hooks, and a group of 6.
const LINES_PER_ROUND: usize = 16;

/// The trace of the nested group that has no `shuffle`.
const LISTED_ORDER: [&str; 6] = ["init", "a", "b", "c", "d", "end"];

fn nested_groups() -> Command {
    main_suite(&["--test-threads=1", "shuffles::outer"])
}

/// Returns the first consecutive lines of a group within `shuffles::outer`, without its name.
fn consecutive_lines<'a>(round: &'a [String], group: &str) -> Vec<&'a str> {
    let prefix = format!("suite_main::shuffles::outer::{group}::");
    round
        .iter()
        .skip_while(|line| !line.starts_with(&prefix))
        .map_while(|line| line.strip_prefix(&prefix))
        .collect()
}

#[peer_test]
fn each_round_has_an_order_of_its_own_and_a_nested_group_stays_together() {
    let with_seed = |seed| order_of(nested_groups().env("PEER_SEED", seed));
    let Order { lines, seed } = with_seed("7");
    assert_eq!(seed, Some(7));
    assert_eq!(with_seed("7").lines, lines);
    assert_ne!(with_seed("8").lines, lines);

    let rounds: Vec<&[String]> = lines.chunks(LINES_PER_ROUND).collect();
    assert_eq!(rounds.len(), 3, "{lines:?}");
    assert_ne!(rounds[0], rounds[1]);
    assert_ne!(rounds[1], rounds[2]);

    for round in rounds {
        assert_eq!(
            consecutive_lines(round, "listed"),
            LISTED_ORDER,
            "{round:?}"
        );
        let mut mixed = consecutive_lines(round, "mixed");
        mixed.sort_unstable();
        assert_eq!(mixed, ["a", "b", "c", "d", "e", "f"], "{round:?}");
    }
}

#[peer_test]
fn the_shuffle_flag_overrides_the_variable_and_keeps_the_order_of_a_sequence() {
    let with_both = order_of(nested_groups().arg("--shuffle=7").env("PEER_SEED", "8"));
    let with_flag = order_of(nested_groups().arg("--shuffle=7"));
    assert_eq!(with_both.seed, Some(7));
    assert_eq!(with_both.lines, with_flag.lines);

    for round in with_both.lines.chunks(LINES_PER_ROUND) {
        assert_eq!(
            consecutive_lines(round, "listed"),
            LISTED_ORDER,
            "{round:?}"
        );
    }
}

#[peer_test]
fn a_shuffled_run_says_how_to_run_it_again() {
    fn result_lines(ran: &Ran) -> Vec<&str> {
        let lines = ran.stdout.lines();
        lines
            .filter(|line| line.starts_with("test cases::"))
            .collect()
    }

    let mut command = main_suite(&["--shuffle=7", "--test-threads=1", "cases::passes"]);
    let first = run(&mut command).passed();
    first.says(&["shuffle seed 7: PEER_SEED=7 repeats this order"]);
    assert_eq!(result_lines(&first).len(), 4);

    let second = run(&mut command).passed();
    assert_eq!(result_lines(&second), result_lines(&first));
}
