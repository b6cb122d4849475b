//! Compares the checker with a search through all executions, on small random histories.
//! `HISTORIES=1000000` compares more of them.
//!
//! The search knows nothing of dependencies. It commits the transactions in every order, and lets
//! each read from the states that the level allows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::tests::{LEVELS, check};
use super::transaction::{Isolation, Step, Transaction};
use crate::tests::{failed, unknown};
use crate::{Operation, Outcome, Verdict};

const KEYS: [&str; 3] = ["x", "y", "z"];

/// The time slot of the final read. Each other transaction has ended before it.
const FINAL_SLOT: u64 = 20;

type State = BTreeMap<String, Vec<u64>>;

struct Execution {
    /// The state after the steps.
    state: State,
    /// The lists that the reads returned.
    lists: Vec<Vec<u64>>,
}

fn execute(steps: &[Step], state: &State) -> Execution {
    let mut state = state.clone();
    let mut lists = Vec::new();
    for step in steps {
        let list = state.entry(step.key().to_owned()).or_default();
        match step {
            Step::Append(_, value) => list.push(*value),
            Step::Read(_) => lists.push(list.clone()),
        }
    }
    Execution { state, lists }
}

fn latest(states: &[State]) -> &State {
    &states[states.len() - 1]
}

/// Returns the list that the key of `step` has in `state`.
fn list_in(state: &State, step: &Step) -> Vec<u64> {
    state.get(step.key()).cloned().unwrap_or_default()
}

/// Whether `transaction` can commit next. `states` has the states that it may read, up to the
/// latest one.
fn can_commit(transaction: &Transaction, states: &[State], isolation: Isolation) -> bool {
    let steps = &transaction.input;
    let latest = latest(states);
    let Some(lists) = transaction.output() else {
        return true;
    };

    match isolation {
        // Each read may see any committed state, or the latest one with some of the transaction's
        // own appends.
        Isolation::ReadCommitted => {
            let reads = (0..steps.len()).filter(|index| steps[*index].is_read());
            reads.zip(lists).all(|(index, list)| {
                let with_own_appends =
                    (0..=index).map(|done| execute(&steps[..done], latest).state);
                states
                    .iter()
                    .cloned()
                    .chain(with_own_appends)
                    .any(|state| list_in(&state, &steps[index]) == *list)
            })
        }
        // All reads see one snapshot, and no key that the transaction changes has changed since.
        Isolation::Snapshot | Isolation::StrongSnapshot => states.iter().any(|snapshot| {
            let has_conflict = steps
                .iter()
                .any(|step| !step.is_read() && list_in(snapshot, step) != list_in(latest, step));
            !has_conflict && execute(steps, snapshot).lists == *lists
        }),
        _ => execute(steps, latest).lists == *lists,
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
    if rest.iter().all(|transaction| !transaction.is_ok()) {
        return true;
    }
    let has_real_time = matches!(
        isolation,
        Isolation::StrongSnapshot | Isolation::StrictSerializable
    );

    for (index, &next) in rest.iter().enumerate() {
        let others = [&rest[..index], &rest[index + 1..]].concat();
        let must_precede_next = |other: &&Transaction| has_real_time && other.precedes(next);
        if next.has_failed() || others.iter().any(must_precede_next) {
            continue;
        }

        // `next` must see each transaction that precedes it in real time. `states[position + 1]` is
        // the state after `done[position]`.
        let oldest_readable_state = match done.iter().rposition(must_precede_next) {
            Some(position) => position + 1,
            None => 0,
        };
        if !can_commit(next, &states[oldest_readable_state..], isolation) {
            continue;
        }

        let done = [done, &[next]].concat();
        let states = [states, &[execute(&next.input, latest(states)).state]].concat();
        if is_possible(&done, &others, &states, isolation) {
            return true;
        }
    }
    false
}

/// Returns the history of a store that serves old snapshots, mixes them, and garbles some replies.
/// With `ends_with_read`, the last transaction reads the final state.
fn random_history(random: &mut Xoshiro256PlusPlus, ends_with_read: bool) -> Vec<Transaction> {
    let mut history = Vec::new();
    let mut states = vec![State::new()];
    let mut last_value = 0;

    for turn in 0..random.random_range(2..=5) {
        let steps = random_steps(random, &mut last_value);
        let lists = random_reply(random, &steps, &states);
        let (outcome, is_applied) = match random.random_range(0..12) {
            0 => (failed(), random.random_ratio(1, 4)),
            1 | 2 => (unknown(), random.random()),
            _ => (Outcome::Ok(lists), true),
        };
        if is_applied {
            states.push(execute(&steps, latest(&states)).state);
        }

        let first_slot = turn + random.random_range(0..3);
        let last_slot = first_slot + random.random_range(0..3);
        record(&mut history, steps, outcome, first_slot..=last_slot);
    }

    if ends_with_read {
        let steps = KEYS.map(|key| Step::Read(key.to_owned())).to_vec();
        let lists = execute(&steps, latest(&states)).lists;
        record(
            &mut history,
            steps,
            Outcome::Ok(lists),
            FINAL_SLOT..=FINAL_SLOT,
        );
    }
    history.sort_by_key(|transaction| transaction.begin);
    history
}

fn random_steps(random: &mut Xoshiro256PlusPlus, last_value: &mut u64) -> Vec<Step> {
    let mut steps = Vec::new();
    for _ in 0..random.random_range(1..=3) {
        let key = KEYS[random.random_range(0..KEYS.len())].to_owned();
        *last_value += 1;
        let step = if random.random() {
            Step::Read(key)
        } else {
            Step::Append(key, *last_value)
        };
        steps.push(step);
    }
    steps
}

/// Executes the steps on any of `states`. Some of the lists come from a second state instead, and
/// some are garbled.
fn random_reply(
    random: &mut Xoshiro256PlusPlus,
    steps: &[Step],
    states: &[State],
) -> Vec<Vec<u64>> {
    let mut lists = execute(steps, &states[random.random_range(0..states.len())]).lists;
    let other_lists = execute(steps, &states[random.random_range(0..states.len())]).lists;

    for (list, other_list) in lists.iter_mut().zip(other_lists) {
        match random.random_range(0..60) {
            0..10 => *list = other_list,
            10 => list.reverse(),
            11 => {
                list.pop();
            }
            12 => list.push(random.random_range(1..10)),
            _ => {}
        }
    }
    lists
}

/// Adds a transaction of a new client. It runs during `slots`, which are two seconds apart and last
/// one second each.
fn record(
    history: &mut Vec<Transaction>,
    steps: Vec<Step>,
    outcome: Outcome<Vec<Vec<u64>>>,
    slots: RangeInclusive<u64>,
) {
    let begin = Duration::from_secs(2 * slots.start());
    let mut transaction = Operation::begun(history.len(), "", steps, begin);
    transaction.end = Duration::from_secs(2 * slots.end() + 1);
    transaction.outcome = outcome;
    history.push(transaction);
}

#[test]
fn the_checker_agrees_with_a_search_through_all_executions() {
    let count = std::env::var("HISTORIES").map_or(1500, |count| count.parse().unwrap());
    let mut combinations = BTreeSet::new();
    for seed in 0..count {
        let ends_with_read = seed % 2 == 0;
        let history = random_history(&mut Xoshiro256PlusPlus::seed_from_u64(seed), ends_with_read);
        let all: Vec<&Transaction> = history.iter().collect();

        let violated = LEVELS.map(|level| {
            let verdict = check(&history, level).verdict;
            let is_invalid = matches!(verdict, Verdict::Invalid(_));
            // The order of two appends that no read returned is unknown. Only snapshot isolation
            // can depend on it.
            let is_snapshot = matches!(level, Isolation::Snapshot | Isolation::StrongSnapshot);
            if is_invalid || ends_with_read || !is_snapshot {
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
