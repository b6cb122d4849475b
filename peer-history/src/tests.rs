//! Checks the verdicts and the file format on small histories that are written out by hand.

use std::io::ErrorKind;
use std::time::Duration;

use peer_base::diag::span::SpanKind;

use super::KeyValueInput::{Append, Get, Put};
use super::Outcome::{Fail, Ok, Unknown};
use super::RegisterInput::{CompareAndSet, Read, Write};
use super::RegisterOutput::{Done, Empty, Mismatch, Value};
use super::{
    Checker, KeyValue, Limits, Model, Op, Operation, Outcome, Registers, Set, SetInput, Verdict, decide, file,
};

type Numbers = Registers<u8>;

const AMPLE: Limits = Limits { time: Duration::from_secs(60), bytes: 1 << 20 };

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

/// Builds a history of one key in which no operations overlap. The client of each operation is its index.
fn sequence<I, O>(steps: impl IntoIterator<Item = (I, Outcome<O>)>) -> Vec<Operation<I, O>> {
    let operation = |(client, (input, outcome))| {
        let begin = Duration::from_secs(2 * client as u64);
        Operation { client, key: "x".to_owned(), input, begin, end: begin + Duration::from_secs(1), outcome }
    };
    steps.into_iter().enumerate().map(operation).collect()
}

fn unknown<O>() -> Outcome<O> {
    Unknown("timed out".to_owned())
}

fn failed<O>() -> Outcome<O> {
    Fail("refused".to_owned())
}

fn verdict<C: Checker>(history: &[Op<C>]) -> Verdict {
    decide::<C>(history, AMPLE, Duration::ZERO).0
}

/// Returns the index of the operation with the wrong reply, or `None` for a valid history. Panics on other verdicts.
#[track_caller]
fn wrong<C: Checker>(history: &[Op<C>]) -> Option<usize> {
    let (verdict, rows) = decide::<C>(history, AMPLE, Duration::ZERO);
    let wrong: Vec<_> = rows.iter().filter(|row| row.kind == SpanKind::Wrong).collect();
    match (&verdict, &wrong[..]) {
        (Verdict::Valid, []) => None,
        (Verdict::Invalid(_), [row]) => Some(row.client),
        _ => panic!("unexpected verdict {verdict:?} with the rows {rows:?}"),
    }
}

#[test]
fn a_register_holds_the_last_written_value() {
    let history =
        |swap, read| sequence([(Write(1), Ok(Done)), (CompareAndSet(Some(1), 2), Ok(swap)), (Read, Ok(Value(read)))]);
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
    let history = |write, first, second| sequence([(Write(1), write), (Read, Ok(first)), (Read, Ok(second))]);
    assert_eq!(wrong::<Numbers>(&history(unknown(), Empty, Empty)), None);
    assert_eq!(wrong::<Numbers>(&history(unknown(), Empty, Value(1))), None);
    assert_eq!(wrong::<Numbers>(&history(unknown(), Value(1), Empty)), Some(2));
    assert_eq!(wrong::<Numbers>(&history(failed(), Empty, Value(1))), Some(2));
}

#[test]
fn a_store_applies_an_acknowledged_append_once_and_an_unknown_one_at_most_once() {
    let history = |append, got: &str| {
        sequence([(Put("a".into()), Ok(None)), (Append("b".into()), append), (Get, Ok(Some(got.to_owned())))])
    };
    assert_eq!(wrong::<KeyValue>(&history(Ok(None), "ab")), None);
    assert_eq!(wrong::<KeyValue>(&history(Ok(None), "a")), Some(2));
    assert_eq!(wrong::<KeyValue>(&history(unknown(), "a")), None);
    assert_eq!(wrong::<KeyValue>(&history(unknown(), "ab")), None);
    assert_eq!(wrong::<KeyValue>(&history(unknown(), "abb")), Some(2));
}

#[test]
fn a_set_neither_loses_nor_invents_elements() {
    let history = |add, read: &[u8]| sequence([(SetInput::Add(1), add), (SetInput::Read, Ok(read.to_vec()))]);
    assert_eq!(wrong::<Set<u8>>(&history(Ok(vec![]), &[1])), None);
    assert_eq!(wrong::<Set<u8>>(&history(Ok(vec![]), &[])), Some(1));
    assert_eq!(wrong::<Set<u8>>(&history(Ok(vec![]), &[1, 2])), Some(1));
    assert_eq!(wrong::<Set<u8>>(&history(unknown(), &[])), None);
    assert_eq!(wrong::<Set<u8>>(&history(unknown(), &[1])), None);
    assert_eq!(wrong::<Set<u8>>(&history(failed(), &[1])), Some(1));
}

#[test]
fn a_set_without_a_final_read_is_undecided() {
    let history = sequence([(SetInput::Read, Ok(vec![])), (SetInput::Add(1), Ok(vec![]))]);
    assert!(matches!(verdict::<Set<u8>>(&history), Verdict::Undecided(why) if why.contains("after the last add")));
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
    assert!(is_vacuous(verdict::<Set<u8>>(&[]), "no operations"));
    assert!(is_vacuous(verdict::<Counter>(&sequence([(1, unknown())])), "0 of 1 operations"));
    assert!(is_vacuous(verdict::<Numbers>(&sequence([(Write(1), Ok(Done)), (Read, failed())])), "no read"));
    assert!(is_vacuous(verdict::<KeyValue>(&sequence([(Put("a".into()), Ok(None))])), "no read"));
}

#[test]
fn a_search_that_reaches_a_limit_is_undecided() {
    let history = sequence([(Write(1), Ok(Done)), (Read, Ok(Value(1)))]);
    for (limits, hint) in
        [(Limits { time: Duration::ZERO, ..AMPLE }, "time_limit"), (Limits { bytes: 0, ..AMPLE }, "memory_limit")]
    {
        let (verdict, _) = decide::<Numbers>(&history, limits, Duration::ZERO);
        assert!(matches!(&verdict, Verdict::Undecided(why) if why.contains(hint)), "{verdict:?}");
    }
}

#[test]
fn a_saved_history_is_loaded_unchanged() {
    let history = sequence([(Write(1), unknown()), (Write(2), failed()), (Read, Ok(Value(1)))]);
    let loaded = file::decode::<Numbers>(&file::encode::<Numbers>(&history).unwrap()).unwrap();
    assert_eq!(format!("{loaded:?}"), format!("{history:?}"));
}

#[test]
fn a_damaged_file_is_refused() {
    let mut history = sequence([(Write(1), Ok(Done)), (Read, Ok(Value(1)))]);
    let bytes = file::encode::<Numbers>(&history).unwrap();
    for length in 0..bytes.len() {
        assert_eq!(file::decode::<Numbers>(&bytes[..length]).unwrap_err().kind(), ErrorKind::InvalidData);
    }
    assert!(file::decode::<KeyValue>(&bytes).unwrap_err().to_string().contains("another checker"));

    history.reverse();
    let unsorted = [&b"peer history 1\n"[..], &rmp_serde::to_vec_named(&history).unwrap()].concat();
    assert!(file::decode::<Numbers>(&unsorted).unwrap_err().to_string().contains("out of order"));
}
