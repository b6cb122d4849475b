//! Checks the kinds of violation, and that a known kind hides no other.

use std::time::Duration;

use peer_base::diag::violation_kind::ViolationKind::{
    self, AbortedValue, ConflictingUpdates, Duplicate, ImpossibleReply, InventedValue, LostWrite,
    StaleOrLost, StaleRead,
};

use super::{AMPLE, Counter, Numbers, failed, sequence, unknown};
use crate::KeyValueInput::{Append, Get, Put};
use crate::Outcome::Ok;
use crate::RegisterInput::{CompareAndSet, Read, Write};
use crate::RegisterOutput::{Done, Empty, Mismatch, Value};
use crate::{
    Checker, Counterexample, KeyValue, KeyValueInput, Limits, Lists, Op, Outcome, Set, SetInput,
    Step, decide, decide_with,
};

#[track_caller]
fn kind_after<C: Checker>(history: &[Op<C>], known: &[ViolationKind]) -> ViolationKind {
    let limits = Limits {
        passed_over: known.iter().copied().collect(),
        ..AMPLE
    };
    let result = decide::<C>(history, C::Rules::default(), limits, Duration::ZERO);
    result.violation.expect("the history is not invalid").kind
}

#[track_caller]
fn kind<C: Checker>(history: &[Op<C>]) -> ViolationKind {
    kind_after::<C>(history, &[])
}

/// Makes an operation last until the end of the next one.
fn overlap_with_next<C: Checker>(history: &mut [Op<C>], index: usize) {
    history[index].end = history[index + 1].end;
}

type KeyValueStep = (KeyValueInput, Outcome<Option<String>>);

fn append(value: &str) -> KeyValueStep {
    (Append(value.to_owned()), Ok(None))
}

fn get(reply: &str) -> KeyValueStep {
    (Get, Ok(Some(reply.to_owned())))
}

#[test]
fn the_wrong_replies_of_a_register_have_kinds() {
    let read = |value| (Read, Ok(Value(value)));
    let swap = |old, new, reply| (CompareAndSet(Some(old), new), Ok(reply));
    let cases = [
        (vec![read(9)], InventedValue),
        (vec![read(9), (Write(9), Ok(Done))], InventedValue),
        (vec![(Write(9), failed()), read(9)], AbortedValue),
        (vec![swap(7, 9, Mismatch), read(9)], AbortedValue),
        (vec![read(1)], StaleOrLost),
        (vec![swap(2, 3, Mismatch)], StaleOrLost),
        (vec![read(1), read(2)], StaleRead),
        (vec![(Read, Ok(Empty)), swap(2, 3, Done)], StaleRead),
        (vec![read(1), (Write(2), unknown()), read(2)], StaleOrLost),
        (vec![read(1), swap(1, 3, Done)], LostWrite),
        (vec![swap(2, 3, Done), swap(2, 4, Done)], LostWrite),
    ];

    for (steps, expected) in cases {
        let writes = [(Write(1), Ok(Done)), (Write(2), Ok(Done))];
        let history = sequence(writes.into_iter().chain(steps));
        assert_eq!(kind::<Numbers>(&history), expected, "{history:?}");
    }
}

#[test]
fn only_several_final_reads_prove_a_loss() {
    let read = (Read, Ok(Empty));
    let mut history = sequence([(Write(1), Ok(Done)), read.clone(), read]);
    history[2].is_final = true;
    assert_eq!(kind::<Numbers>(&history), StaleOrLost);

    history[1].is_final = true;
    assert_eq!(kind::<Numbers>(&history), LostWrite);
}

#[test]
fn two_concurrent_swaps_of_one_value_conflict_even_behind_a_known_violation() {
    let history = |first_write| {
        let mut history = sequence([
            (Write(first_write), Ok(Done)),
            (Read, Ok(Empty)),
            (Write(2), Ok(Done)),
            (CompareAndSet(Some(2), 3), Ok(Done)),
            (CompareAndSet(Some(2), 4), Ok(Done)),
        ]);
        overlap_with_next::<Numbers>(&mut history, 3);
        history
    };

    assert_eq!(kind::<Numbers>(&history(1)[2..]), ConflictingUpdates);
    assert_eq!(kind::<Numbers>(&history(1)), StaleOrLost);
    let known = [StaleOrLost];
    assert_eq!(
        kind_after::<Numbers>(&history(1), &known),
        ConflictingUpdates
    );
    // A value that was written twice needs the search.
    assert_eq!(kind_after::<Numbers>(&history(2), &known), StaleOrLost);
}

#[test]
fn the_wrong_replies_of_a_key_value_store_have_kinds() {
    let cases = [
        (vec![get("[1][2]?")], InventedValue),
        (vec![get("[1][2]é"), append("è")], InventedValue),
        (
            vec![(Append("[3]".to_owned()), failed()), get("[1][2][3]")],
            AbortedValue,
        ),
        (vec![get("[1][2][2]")], Duplicate),
        (vec![get("[1]")], StaleOrLost),
        (vec![get("[1]"), get("[1][2]")], StaleRead),
        (vec![get("[1]"), append("[3]"), get("[1][3]")], LostWrite),
    ];

    for (steps, expected) in cases {
        let changes = [(Put("[1]".to_owned()), Ok(None)), append("[2]")];
        let history = sequence(changes.into_iter().chain(steps));
        assert_eq!(kind::<KeyValue>(&history), expected, "{history:?}");
    }
}

#[test]
fn a_reply_that_can_be_split_in_two_ways_has_no_evident_duplicate() {
    let history = |second| sequence([append("1"), get(""), append(second), get("11")]);
    let known = [StaleRead, LostWrite, StaleOrLost];
    assert_eq!(kind_after::<KeyValue>(&history("2"), &known), Duplicate);
    assert_ne!(kind_after::<KeyValue>(&history("11"), &known), Duplicate);
    assert_ne!(kind_after::<KeyValue>(&history("1"), &known), Duplicate);
}

#[test]
fn a_model_tells_an_old_reply_from_one_that_was_never_right() {
    let history = |sum| sequence([(1, Ok(1)), (1, Ok(2)), (1, Ok(sum))]);
    assert_eq!(kind::<Counter>(&history(2)), StaleOrLost);
    assert_eq!(kind::<Counter>(&history(4)), ImpossibleReply);
}

#[test]
fn a_known_kind_hides_no_other_key_and_still_makes_the_history_invalid() {
    let mut history = sequence([(1, Ok(1)), (1, Ok(1)), (1, Ok(7))]);
    history[2].key = "y".to_owned();

    assert_eq!(kind::<Counter>(&history), StaleOrLost);
    assert_eq!(
        kind_after::<Counter>(&history, &[StaleOrLost]),
        ImpossibleReply
    );
    assert_eq!(
        kind_after::<Counter>(&history, &[StaleOrLost, ImpossibleReply]),
        StaleOrLost
    );
}

#[test]
fn a_known_invention_hides_no_loss_of_a_set() {
    let history = sequence([
        (SetInput::Add(1), Ok(vec![])),
        (SetInput::Read, Ok(vec![9])),
    ]);
    assert_eq!(kind::<Set<u8>>(&history), InventedValue);
    assert_eq!(kind_after::<Set<u8>>(&history, &[InventedValue]), LostWrite);
}

#[test]
fn an_aborted_value_that_disappears_is_no_loss() {
    let set = sequence([
        (SetInput::Add(1), failed()),
        (SetInput::Read, Ok(vec![1])),
        (SetInput::Read, Ok(vec![])),
    ]);
    assert_eq!(kind_after::<Set<u8>>(&set, &[AbortedValue]), AbortedValue);

    let read = |list| (vec![Step::Read("x".to_owned())], Ok(vec![list]));
    let mut lists = sequence([
        (vec![Step::Append("x".to_owned(), 1)], failed()),
        read(vec![1]),
        read(vec![]),
    ]);
    lists[2].is_final = true;
    assert_eq!(kind_after::<Lists>(&lists, &[AbortedValue]), AbortedValue);
}

#[test]
fn a_long_history_with_few_values_gets_a_kind() {
    for rounds in [2000, 3000] {
        let mut steps = Vec::new();
        for round in 0..rounds {
            let value = [1, 2, 3, 4, 5][round % 5];
            let reply = if round == rounds / 2 {
                Empty
            } else {
                Value(value)
            };
            steps.extend([(Write(value), Ok(Done)), (Read, Ok(reply))]);
        }
        assert_eq!(kind::<Numbers>(&sequence(steps)), StaleOrLost);
    }
}

#[test]
fn a_known_anomaly_of_transactions_hides_no_independent_one() {
    let read = |key: &str, list| (vec![Step::Read(key.to_owned())], Ok(vec![list]));
    let history = sequence([
        (vec![Step::Append("y".to_owned(), 1)], failed()),
        read("x", vec![9]),
        read("y", vec![1]),
    ]);
    assert_eq!(kind::<Lists>(&history), InventedValue);
    assert_eq!(
        kind_after::<Lists>(&history, &[InventedValue]),
        AbortedValue
    );
}

#[test]
fn a_custom_rule_is_identified_by_its_location_and_not_by_its_message() {
    let rule = |counterexample| {
        let result = decide_with::<Counter>(&[], Err(counterexample), Duration::ZERO);
        result.violation.unwrap().rule.unwrap()
    };
    let wrong_total = |total| Counterexample::new(format!("the total is {total}"));

    assert_eq!(rule(wrong_total(1)), rule(wrong_total(2)));
    assert_ne!(
        rule(wrong_total(1)),
        rule(Counterexample::new("the total is 1"))
    );
}
