//! Compares the checker with a search through all executions, on small random histories.
//! `HISTORIES=1000000` compares more of them.
//!
//! The search knows nothing of dependencies. It commits the transactions in every order, and lets
//! each read from the states that the level allows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::tests::{LEVELS, check};
use super::transaction::{Isolation, Step, Transaction};
use crate::tests::{failed, unknown};
use crate::{Operation, Outcome, Verdict};

const KEYS: [&str; 3] = ["x", "y", "z"];

type State = BTreeMap<String, Vec<u64>>;

/// Executes the steps, and returns the new state with the lists that were read.
fn execute(steps: &[Step], state: &State) -> (State, Vec<Vec<u64>>) {
    let (mut state, mut lists) = (state.clone(), Vec::new());
    for step in steps {
        let list = state.entry(step.key().to_owned()).or_default();
        match step {
            Step::Append(_, value) => list.push(*value),
            Step::Read(_) => lists.push(list.clone()),
        }
    }
    (state, lists)
}

/// Whether `transaction` can commit next. `states` has the states that it may read, up to the
/// latest one.
fn can_commit(transaction: &Transaction, states: &[State], isolation: Isolation) -> bool {
    let (steps, latest) = (&transaction.input, &states[states.len() - 1]);
    let Some(lists) = transaction.output() else {
        return true;
    };
    let list = |state: &State, step: &Step| state.get(step.key()).cloned().unwrap_or_default();
    match isolation {
        Isolation::ReadCommitted => {
            let reads = (0..steps.len()).filter(|at| steps[*at].is_read());
            reads.zip(lists).all(|(at, read)| {
                let with_own_appends = (0..=at).map(|done| execute(&steps[..done], latest).0);
                states
                    .iter()
                    .cloned()
                    .chain(with_own_appends)
                    .any(|state| list(&state, &steps[at]) == *read)
            })
        }
        Isolation::Snapshot | Isolation::StrongSnapshot => states.iter().any(|snapshot| {
            let has_conflict = steps
                .iter()
                .any(|step| !step.is_read() && list(snapshot, step) != list(latest, step));
            !has_conflict && execute(steps, snapshot).1 == *lists
        }),
        _ => execute(steps, latest).1 == *lists,
    }
}

/// Whether some order commits all acknowledged transactions of `rest`, and any of its unknown ones.
/// `states` has the initial state, and the state after each transaction of `done`.
fn is_possible(
    done: &[&Transaction],
    rest: &[&Transaction],
    states: &[State],
    isolation: Isolation,
) -> bool {
    let succeeds_with = |at: usize| {
        let (next, others) = (rest[at], [&rest[..at], &rest[at + 1..]].concat());
        let is_timed = matches!(
            isolation,
            Isolation::StrongSnapshot | Isolation::StrictSerializable
        );
        let is_too_early = is_timed && others.iter().any(|it| it.precedes(next));
        let oldest = done
            .iter()
            .rposition(|it| is_timed && it.precedes(next))
            .map_or(0, |at| at + 1);
        !next.has_failed() && !is_too_early && can_commit(next, &states[oldest..], isolation) && {
            let states = [states, &[execute(&next.input, &states[states.len() - 1]).0]].concat();
            is_possible(&[done, &[next]].concat(), &others, &states, isolation)
        }
    };
    rest.iter().all(|transaction| !transaction.is_ok()) || (0..rest.len()).any(succeeds_with)
}

/// Returns the history of a store that serves old snapshots, mixes them, and garbles some replies.
/// With `ends_with_read`, the last transaction reads the final state.
fn random_history(random: &mut Xoshiro256PlusPlus, ends_with_read: bool) -> Vec<Transaction> {
    let (mut all, mut states, mut value) = (Vec::new(), vec![State::new()], 0);
    let mut record = |steps, outcome, begin: u64, took: u64| {
        let begun = Operation::begun(all.len(), "", steps, Duration::from_secs(2 * begin));
        all.push(Operation {
            outcome,
            end: begun.begin + Duration::from_secs(2 * took + 1),
            ..begun
        });
    };
    for turn in 0..random.random_range(2..=5) {
        let mut steps = Vec::new();
        for _ in 0..random.random_range(1..=3) {
            let key = KEYS[random.random_range(0..KEYS.len())].to_owned();
            value += 1;
            steps.push(if random.random() {
                Step::Read(key)
            } else {
                Step::Append(key, value)
            });
        }
        let [mut lists, other] =
            [(); 2].map(|()| execute(&steps, &states[random.random_range(0..states.len())]).1);
        for (list, other) in lists.iter_mut().zip(other) {
            match random.random_range(0..60) {
                0..10 => *list = other,
                10 => list.reverse(),
                11 => drop(list.pop()),
                12 => list.push(random.random_range(1..10)),
                _ => {}
            }
        }
        let (outcome, is_applied) = match random.random_range(0..12) {
            0 => (failed(), random.random_ratio(1, 4)),
            1 | 2 => (unknown(), random.random()),
            _ => (Outcome::Ok(lists), true),
        };
        states.extend(is_applied.then(|| execute(&steps, &states[states.len() - 1]).0));
        record(
            steps,
            outcome,
            turn + random.random_range(0..3),
            random.random_range(0..3),
        );
    }
    if ends_with_read {
        let steps = KEYS.map(|key| Step::Read(key.to_owned())).to_vec();
        let lists = execute(&steps, &states[states.len() - 1]).1;
        record(steps, Outcome::Ok(lists), 20, 0);
    }
    all.sort_by_key(|transaction| transaction.begin);
    all
}

#[test]
fn the_checker_agrees_with_a_search_through_all_executions() {
    let count = std::env::var("HISTORIES").map_or(1500, |count| count.parse().unwrap());
    let mut combinations = BTreeSet::new();
    for seed in 0..count {
        let ends_with_read = seed % 2 == 0;
        let history = random_history(&mut Xoshiro256PlusPlus::seed_from_u64(seed), ends_with_read);
        let violated = LEVELS.map(|level| {
            let (verdict, all) = (
                check(&history, level).verdict,
                history.iter().collect::<Vec<_>>(),
            );
            let is_invalid = matches!(verdict, Verdict::Invalid(_));
            // The order of two appends that no read returned is unknown. Only snapshot isolation
            // can depend on it.
            if is_invalid
                || ends_with_read
                || !matches!(level, Isolation::Snapshot | Isolation::StrongSnapshot)
            {
                let is_possible = is_possible(&[], &all, &[State::new()], level);
                assert_ne!(
                    is_invalid, is_possible,
                    "seed {seed}, {level}: {verdict:?}\n{history:#?}"
                );
            }
            is_invalid
        });
        combinations.insert(violated);
    }
    // Each level is the weakest violated one, or none is, or both `StrongSnapshot` and
    // `Serializable` are.
    assert_eq!(
        combinations.len(),
        LEVELS.len() + 2,
        "the histories must tell all levels apart: {combinations:?}"
    );
}
