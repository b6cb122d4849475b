//! Checks the verdicts and the file format on small histories that are written out by hand.

mod kinds;

use std::io::ErrorKind;
use std::time::Duration;

use peer_base::diag::history_evidence::{OperationSpan, OperationSpanKind, WorkloadPeriod};
use peer_base::diag::violation_kind::ViolationKinds;

use super::KeyValueInput::{Append, Get, Put};
use super::Outcome::{Fail, Ok, Unknown};
use super::RegisterInput::{self, CompareAndSet, Delete, Read, Write};
use super::RegisterOutput::{Done, Empty, Mismatch, Value};
use super::checker::CoverageGap;
use super::{
    CheckResult, Checker, KeyValue, Limits, Model, Op, Operation, Outcome, RegisterOutput,
    Registers, Set, SetInput, Verdict, decide, file, periods,
};

type Numbers = Registers<u8>;

pub(crate) const AMPLE: Limits = Limits {
    time: Duration::from_secs(60),
    bytes: 1 << 20,
    is_cut_short: false,
    passed_over: ViolationKinds::NONE,
};

/// A counter whose request adds an amount, and whose reply is the new sum.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Counter(u8);

impl Model for Counter {
    type Input = u8;
    type Output = u8;

    fn apply(&mut self, amount: &u8) -> u8 {
        self.0 += amount;
        self.0
    }
}

/// Builds a history of one key in which no operations overlap. The client of each operation is its
/// index.
pub(crate) fn sequence<I, O>(
    steps: impl IntoIterator<Item = (I, Outcome<O>)>,
) -> Vec<Operation<I, O>> {
    let operation = |(client, (input, outcome))| {
        let begin = Duration::from_secs(2 * client as u64);
        Operation {
            end: begin + Duration::from_secs(1),
            outcome,
            ..Operation::begun(client, "x", input, begin)
        }
    };
    steps.into_iter().enumerate().map(operation).collect()
}

pub(crate) fn unknown<O>() -> Outcome<O> {
    Unknown("timed out".to_owned())
}

pub(crate) fn failed<O>() -> Outcome<O> {
    Fail("refused".to_owned())
}

pub(crate) fn check<C: Checker>(history: &[Op<C>]) -> CheckResult {
    decide::<C>(history, C::Rules::default(), AMPLE, Duration::ZERO)
}

fn verdict<C: Checker>(history: &[Op<C>]) -> Verdict {
    check::<C>(history).verdict
}

/// Returns the index of the operation with the wrong reply, or `None` for a valid history. Panics
/// on other verdicts.
#[track_caller]
fn wrong<C: Checker>(history: &[Op<C>]) -> Option<usize> {
    let CheckResult {
        verdict, violation, ..
    } = check::<C>(history);
    let rows = violation.unwrap_or_default().rows;
    let wrong: Vec<_> = rows
        .iter()
        .filter(|row| row.kind == OperationSpanKind::Wrong)
        .collect();
    match (&verdict, &wrong[..]) {
        (Verdict::Valid, []) => None,
        (Verdict::Invalid(_), [row]) => Some(row.client),
        _ => panic!("unexpected verdict {verdict:?} with the rows {rows:?}"),
    }
}

/// Returns the clients of the operations in the counterexample, which is empty unless the history
/// is invalid.
pub(crate) fn involved(result: CheckResult) -> Vec<usize> {
    result
        .violation
        .unwrap_or_default()
        .rows
        .iter()
        .map(|row| row.client)
        .collect()
}

#[test]
fn a_register_holds_the_last_written_value() {
    let history = |swap, read| {
        sequence([
            (Write(1), Ok(Done)),
            (CompareAndSet(Some(1), 2), Ok(swap)),
            (Read, Ok(Value(read))),
        ])
    };
    assert_eq!(wrong::<Numbers>(&history(Done, 2)), None);
    assert_eq!(wrong::<Numbers>(&history(Done, 1)), Some(2));
    assert_eq!(wrong::<Numbers>(&history(Mismatch, 1)), Some(1));
}

#[test]
fn a_stale_read_is_valid_only_if_it_overlaps_the_write() {
    let mut history = sequence([(Write(1), Ok(Done)), (Read, Ok(Empty))]);
    assert_eq!(wrong::<Numbers>(&history), Some(1));
    history[0].end = history[1].end;
    assert_eq!(wrong::<Numbers>(&history), None);
}

#[test]
fn an_unknown_write_takes_effect_at_any_time_or_never() {
    let history = |write, first, second| {
        sequence([
            (Write(1), write),
            (Read, Ok(first)),
            (Read, Ok(second)),
            (Write(2), Ok(Done)),
        ])
    };
    assert_eq!(wrong::<Numbers>(&history(unknown(), Empty, Empty)), None);
    assert_eq!(wrong::<Numbers>(&history(unknown(), Empty, Value(1))), None);
    assert_eq!(
        wrong::<Numbers>(&history(unknown(), Value(1), Empty)),
        Some(2)
    );
    assert_eq!(
        wrong::<Numbers>(&history(failed(), Empty, Value(1))),
        Some(2)
    );
}

#[test]
fn a_store_applies_an_acknowledged_append_once_and_an_unknown_one_at_most_once() {
    let history = |append, got: &str| {
        sequence([
            (Put("a".into()), Ok(None)),
            (Append("b".into()), append),
            (Get, Ok(Some(got.to_owned()))),
        ])
    };
    assert_eq!(wrong::<KeyValue>(&history(Ok(None), "ab")), None);
    assert_eq!(wrong::<KeyValue>(&history(Ok(None), "a")), Some(2));
    assert_eq!(wrong::<KeyValue>(&history(unknown(), "a")), None);
    assert_eq!(wrong::<KeyValue>(&history(unknown(), "ab")), None);
    assert_eq!(wrong::<KeyValue>(&history(unknown(), "abb")), Some(2));
}

#[test]
fn a_set_neither_loses_nor_invents_elements() {
    let history = |add, read: &[u8]| {
        sequence([
            (SetInput::Add(0), Ok(vec![])),
            (SetInput::Add(1), add),
            (SetInput::Read, Ok([&[0], read].concat())),
        ])
    };
    assert_eq!(wrong::<Set<u8>>(&history(Ok(vec![]), &[1])), None);
    assert_eq!(wrong::<Set<u8>>(&history(Ok(vec![]), &[])), Some(2));
    assert_eq!(wrong::<Set<u8>>(&history(Ok(vec![]), &[1, 2])), Some(2));
    assert_eq!(wrong::<Set<u8>>(&history(unknown(), &[])), None);
    assert_eq!(wrong::<Set<u8>>(&history(unknown(), &[1])), None);
    assert_eq!(wrong::<Set<u8>>(&history(failed(), &[1])), Some(2));
}

#[test]
fn a_set_without_a_final_read_is_undecided() {
    let history = sequence([(SetInput::Read, Ok(vec![])), (SetInput::Add(1), Ok(vec![]))]);
    let expected = "is undecided, with 2 operations: no read succeeded after the last add";
    assert!(
        matches!(verdict::<Set<u8>>(&history), Verdict::Undecided(why) if why.contains(expected))
    );
}

#[test]
fn a_model_decides_which_replies_are_possible() {
    let history = |first, sum| sequence([(2, first), (1, Ok(sum))]);
    assert_eq!(wrong::<Counter>(&history(Ok(2), 3)), None);
    assert_eq!(wrong::<Counter>(&history(Ok(2), 1)), Some(1));
    assert_eq!(wrong::<Counter>(&history(unknown(), 1)), None);
    assert_eq!(wrong::<Counter>(&history(unknown(), 3)), None);
    assert_eq!(wrong::<Counter>(&history(unknown(), 5)), Some(1));
}

#[test]
fn a_history_with_too_few_successes_is_vacuous() {
    let is_vacuous = |verdict, text| matches!(verdict, Verdict::Vacuous(why) if why.contains(text));
    assert!(is_vacuous(
        verdict::<Set<u8>>(&[]),
        "the history has no operations"
    ));
    assert!(is_vacuous(
        verdict::<Counter>(&sequence([(1, unknown())])),
        "0 of 1 operations succeeded"
    ));
    assert!(is_vacuous(
        verdict::<Numbers>(&sequence([(Write(1), Ok(Done)), (Read, failed())])),
        "no read succeeded"
    ));
    assert!(is_vacuous(
        verdict::<KeyValue>(&sequence([(Put("a".into()), Ok(None))])),
        "no read succeeded"
    ));
}

type RegisterStep = (RegisterInput<u8>, Outcome<RegisterOutput<u8>>);

/// Checks a history of one client, which repeats each list of steps 30 times.
fn check_rounds(rounds: &[&[RegisterStep]]) -> CheckResult {
    let steps = rounds.iter().flat_map(|round| [*round; 30].concat());
    let mut history = sequence(steps);
    for operation in &mut history {
        operation.client = 0;
    }
    check::<Numbers>(&history)
}

#[test]
fn a_failed_fallback_is_a_gap_and_makes_no_history_vacuous() {
    let checked = check_rounds(&[
        &[(Write(1), Ok(Done)), (Read, Ok(Value(1)))],
        &[(Write(1), failed()), (Delete, failed()), (Delete, failed())],
    ]);

    assert_eq!(checked.verdict, Verdict::Valid);
    let gap = CoverageGap::FailedFallback {
        request: "delete".to_owned(),
        successes: 0,
        attempts: 60,
    };
    assert_eq!(checked.coverage_gaps, [gap]);
}

#[test]
fn a_kind_that_also_fails_after_successes_is_vacuous_and_named() {
    let checked = check_rounds(&[
        &[
            (Write(1), Ok(Done)),
            (Read, Ok(Value(1))),
            (Delete, failed()),
        ],
        &[(Write(1), Ok(Done))],
        &[(Write(1), failed()), (Delete, failed())],
    ]);

    let expected = "0 of 60 requests like `delete`";
    assert!(
        matches!(&checked.verdict, Verdict::Vacuous(why) if why.contains(expected)),
        "{checked:?}"
    );
}

#[test]
fn a_history_without_an_acknowledged_change_is_vacuous() {
    let unchanged = [
        verdict::<Numbers>(&sequence([(Read, Ok(Empty))])),
        verdict::<Numbers>(&sequence([
            (Write(1), unknown()),
            (CompareAndSet(Some(2), 3), Ok(Mismatch)),
        ])),
        verdict::<KeyValue>(&sequence([
            (Append("a".into()), failed()),
            (Get, Ok(Some(String::new()))),
        ])),
        verdict::<Set<u8>>(&sequence([
            (SetInput::Add(1), unknown()),
            (SetInput::Read, Ok(vec![])),
        ])),
    ];
    for verdict in unchanged {
        assert!(
            matches!(&verdict, Verdict::Vacuous(why) if why.contains("no change was acknowledged")),
            "{verdict:?}"
        );
    }
}

/// Returns the lines of the explanation of an invalid history, without times and padding.
#[track_caller]
pub(crate) fn explanation(result: CheckResult) -> Vec<String> {
    let Verdict::Invalid(why) = result.verdict else {
        panic!("{:?}", result.verdict)
    };
    why.lines().map(without_times_and_padding).collect()
}

fn without_times_and_padding(line: &str) -> String {
    let after_times = match line.find("s  client") {
        Some(unit) => &line[unit + 1..],
        None => line,
    };
    after_times.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Client 0 adds 1, the add of 2 by client 1 times out, and the next clients read.
fn set_with_reads(reads: &[&[u8]]) -> Vec<Op<Set<u8>>> {
    let adds = [
        (SetInput::Add(1), Ok(vec![])),
        (SetInput::Add(2), unknown()),
    ];
    sequence(
        adds.into_iter()
            .chain(reads.iter().map(|read| (SetInput::Read, Ok(read.to_vec())))),
    )
}

#[test]
fn an_element_that_was_read_must_stay() {
    let expected = [
        "key \"x\" lost 1 of the elements that reads had returned",
        "2 of its 4 operations:",
        "client 2 read → [1, 2] has the lost 2",
        "client 3 read → [1] the last read",
    ];
    let mut history = set_with_reads(&[&[1, 2], &[1]]);
    assert_eq!(explanation(check::<Set<u8>>(&history)), expected);
    // The add may have taken effect between two reads that overlap.
    history[2].end = history[3].end;
    assert_eq!(wrong::<Set<u8>>(&history), None);
    assert_eq!(
        wrong::<Set<u8>>(&set_with_reads(&[&[1, 2], &[1], &[1, 2]])),
        None
    );
}

#[test]
fn an_incomplete_read_counts_if_it_is_final_or_overlaps_the_last_one() {
    let history = set_with_reads(&[&[], &[1]]);
    let stale = check::<Set<u8>>(&history);
    assert_eq!(stale.verdict, Verdict::Valid);
    assert_eq!(
        stale.coverage_gaps,
        [CoverageGap::IncompleteRead {
            client: 2,
            key: "x".to_owned(),
            missing: 1
        }]
    );

    let mut repeated = history.clone();
    repeated[3].client = 2;
    assert_eq!(check::<Set<u8>>(&repeated).coverage_gaps, []);

    let mut overlapping = history.clone();
    overlapping[2].end = overlapping[3].begin;
    assert_eq!(wrong::<Set<u8>>(&overlapping), Some(2));

    let mut marked = history;
    marked[2].is_final = true;
    assert_eq!(involved(check::<Set<u8>>(&marked)), [0, 2, 3]);
    assert!(
        explanation(check::<Set<u8>>(&marked))[0]
            .ends_with("; the replicas of clients 2 and 3 disagree")
    );
}

#[test]
fn a_long_loss_is_shown_by_its_two_ends() {
    let adds = (0..10).map(|element| (SetInput::Add(element), Ok(vec![])));
    let history = sequence(adds.chain([(SetInput::Read, Ok(vec![0, 9]))]));
    let shown = [
        "1 add 1 lost (1 of 8)",
        "2 add 2 lost (2 of 8)",
        "7 add 7 lost (7 of 8)",
        "8 add 8 lost (8 of 8)",
    ];
    assert_eq!(
        explanation(check::<Set<u8>>(&history))[2..6],
        shown.map(|row| format!("client {row}"))
    );
}

#[test]
fn the_retries_of_final_reads_do_not_make_a_history_vacuous() {
    let retries = (0..100).map(|_| (Read, unknown()));
    let mut history = sequence(
        [(Write(1), Ok(Done))]
            .into_iter()
            .chain(retries)
            .chain([(Read, Ok(Value(1)))]),
    );
    assert!(matches!(verdict::<Numbers>(&history), Verdict::Vacuous(_)));
    for read in &mut history[1..] {
        read.is_final = true;
    }
    assert_eq!(verdict::<Numbers>(&history), Verdict::Valid);
}

#[test]
fn final_reads_do_not_make_up_for_a_workload_that_failed() {
    let reads = (0..30).map(|_| (Read, unknown()));
    let finals = (0..30).map(|_| (Read, Ok(Value(1))));
    let mut history = sequence(
        [(Write(1), Ok(Done))]
            .into_iter()
            .chain(reads)
            .chain(finals),
    );
    for read in &mut history[31..] {
        read.is_final = true;
    }
    assert!(
        matches!(verdict::<Numbers>(&history), Verdict::Vacuous(why) if why.contains("1 of 31"))
    );
}

#[test]
fn the_last_read_of_a_test_that_was_cut_short_may_be_stale() {
    let result = decide::<Set<u8>>(
        &set_with_reads(&[&[]]),
        (),
        Limits {
            is_cut_short: true,
            ..AMPLE
        },
        Duration::ZERO,
    );
    assert_eq!(
        (result.verdict, result.coverage_gaps.len()),
        (Verdict::Valid, 1)
    );
}

#[test]
fn a_failed_last_read_is_quoted() {
    let verdict = verdict::<Set<u8>>(&sequence([
        (SetInput::Add(1), Ok(vec![])),
        (SetInput::Read, unknown()),
    ]));
    assert!(
        matches!(&verdict, Verdict::Undecided(why) if why.ends_with("client 1: read (unknown: timed out)"))
    );
}

#[test]
fn only_final_reads_and_options_need_version_2() {
    let mut history = set_with_reads(&[&[], &[1]]);
    assert!(
        file::encode::<Set<u8>>(&history, ())
            .unwrap()
            .starts_with(b"peer history 1\n")
    );
    history[2].is_final = true;
    let bytes = file::encode::<Set<u8>>(&history, ()).unwrap();
    assert!(bytes.starts_with(b"peer history 2\n"));
    assert_eq!(
        wrong::<Set<u8>>(&file::decode::<Set<u8>>(&bytes).unwrap().0),
        Some(2)
    );
}

#[test]
fn periods_count_operations_where_they_end() {
    let outcome = |number: u8| -> Outcome<RegisterOutput<u8>> {
        if number == 19 {
            unknown()
        } else if number.is_multiple_of(5) {
            failed()
        } else {
            Ok(Done)
        }
    };
    let mut history = sequence((0..20).map(|number| (Write(1_u8), outcome(number))));
    history[9].end += Duration::from_secs(2);
    let summary = |period: WorkloadPeriod| {
        let seconds = [period.median, period.slowest].map(|latency| latency.unwrap().as_secs());
        (
            period.at.as_secs(),
            [period.ok, period.fail, period.unknown],
            seconds,
        )
    };
    let all: Vec<_> = periods(&history, Duration::from_secs(100))
        .into_iter()
        .map(summary)
        .collect();
    assert_eq!(all, [(100, [7, 2, 0], [1, 1]), (119, [8, 2, 1], [1, 3])]);
}

#[test]
fn a_search_that_reaches_a_limit_is_undecided() {
    let history = sequence([(Write(1), Ok(Done)), (Read, Ok(Value(1)))]);
    for (limits, hint) in [
        (
            Limits {
                time: Duration::ZERO,
                ..AMPLE
            },
            "time_limit",
        ),
        (Limits { bytes: 0, ..AMPLE }, "memory_limit"),
    ] {
        let verdict = decide::<Numbers>(&history, (), limits, Duration::ZERO).verdict;
        assert!(
            matches!(&verdict, Verdict::Undecided(why) if why.contains(hint)),
            "{verdict:?}"
        );
    }
}

#[test]
fn a_saved_history_is_loaded_unchanged() {
    let history = sequence([
        (Write(1), unknown()),
        (Write(2), failed()),
        (Read, Ok(Value(1))),
    ]);
    let loaded = file::decode::<Numbers>(&file::encode::<Numbers>(&history, ()).unwrap())
        .unwrap()
        .0;
    assert_eq!(format!("{loaded:?}"), format!("{history:?}"));
}

#[test]
fn a_damaged_file_is_refused() {
    let mut history = sequence([(Write(1), Ok(Done)), (Read, Ok(Value(1)))]);
    let bytes = file::encode::<Numbers>(&history, ()).unwrap();
    for length in 0..bytes.len() {
        assert_eq!(
            file::decode::<Numbers>(&bytes[..length])
                .unwrap_err()
                .kind(),
            ErrorKind::InvalidData
        );
    }
    assert!(
        file::decode::<KeyValue>(&bytes)
            .unwrap_err()
            .to_string()
            .contains("damaged, or was saved with another checker")
    );

    history.reverse();
    let unsorted = [
        &b"peer history 1\n"[..],
        &rmp_serde::to_vec_named(&history).unwrap(),
    ]
    .concat();
    assert!(
        file::decode::<Numbers>(&unsorted)
            .unwrap_err()
            .to_string()
            .contains("out of order")
    );
}

fn rows(history: &[Op<KeyValue>]) -> Vec<OperationSpan> {
    check::<KeyValue>(history).violation.unwrap().rows
}

#[test]
fn a_long_reply_is_shortened_around_its_first_difference() {
    let start = "a".repeat(80);
    let end = "z".repeat(80);
    let read = |middle: &str| (Get, Ok(Some(format!("{start}{middle}{end}"))));
    let appends = [&start, "<1>", "<2>", &end].map(|value| (Append(value.to_owned()), Ok(None)));
    let rows = rows(&sequence(
        appends.into_iter().chain([read("<1><2>"), read("<2><1>")]),
    ));
    let [.., good, wrong] = &rows[..] else {
        panic!("{rows:?}")
    };
    assert!(
        good.text.contains("<1><2>") && wrong.text.contains("<2><1>") && wrong.text.ends_with('…'),
        "{rows:?}"
    );
}

#[test]
fn an_unknown_append_that_vanishes_was_in_the_previous_read() {
    let append = |value: &str| (Append(value.to_owned()), unknown());
    let rows = rows(&sequence([
        append("a"),
        append("b"),
        (Get, Ok(Some("b".to_owned()))),
        (Get, Ok(None)),
    ]));
    let marked = rows
        .iter()
        .filter(|row| row.note.contains("was in the previous read"));
    assert_eq!(Vec::from_iter(marked.map(|row| row.client)), [1]);
}
