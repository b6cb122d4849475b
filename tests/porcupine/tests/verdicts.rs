//! Seeded histories get the same verdict from a built-in checker, from a user's model, and from
//! porcupine-rs.
//!
//! `HISTORIES=100000` compares more of them.

use std::fmt::Debug;

use peer::history::{Checker, KeyValue, Registers, Verdict};
use second_opinion::{Register, Simulated, Simulation, Text, for_peer, for_porcupine};

fn is_linearizable(verdict: Verdict) -> bool {
    assert!(!matches!(verdict, Verdict::Undecided(_)), "{verdict:?}");
    !matches!(verdict, Verdict::Invalid(_))
}

fn assert_checkers_agree<C, M>(operations: usize)
where
    C: Checker<Input: Sync, Output: Sync>,
    M: Simulated<Input = C::Input, Output = C::Output> + Debug + Send + Sync,
    second_opinion::Event<M>: Debug,
{
    let count = std::env::var("HISTORIES").map_or(3000, |count| count.parse().unwrap());
    let mut invalid = 0;
    for seed in 0..count {
        let simulation = Simulation {
            seed,
            operations,
            clients: 1 + seed as usize % 4,
            keys: 1,
            values: [2, 4, 1000][seed as usize % 3],
            unknown: (seed % 5) as f64 * 0.05,
            wrong: 0.15,
        };
        let events = simulation.run::<M>();

        let expected = porcupine_rs::check_operations(&for_porcupine(&events));
        let built_in = for_peer::<C, M>(&events).verdict();
        assert_eq!(
            is_linearizable(built_in),
            expected,
            "the built-in checker, seed {seed}: {events:?}"
        );
        let of_model = for_peer::<M, M>(&events).verdict();
        assert_eq!(
            is_linearizable(of_model),
            expected,
            "the user's model, seed {seed}: {events:?}"
        );

        if !expected {
            invalid += 1;
        }
    }

    // The comparison says little unless both verdicts are common.
    assert!(
        (count / 5..count * 4 / 5).contains(&invalid),
        "{invalid} of {count} histories are invalid"
    );
}

#[test]
fn registers_agree() {
    assert_checkers_agree::<Registers<u64>, Register>(20);
}

#[test]
fn key_value_stores_agree() {
    assert_checkers_agree::<KeyValue, Text>(13);
}

#[test]
fn long_correct_histories_with_many_unknown_outcomes_are_valid() {
    for seed in 0..10 {
        let correct = Simulation {
            seed,
            operations: 2000,
            clients: 10,
            keys: 5,
            values: u64::MAX,
            unknown: 0.1,
            wrong: 0.0,
        };
        assert_eq!(
            for_peer::<Registers<u64>, Register>(&correct.run()).verdict(),
            Verdict::Valid,
            "seed {seed}"
        );
        assert_eq!(
            for_peer::<KeyValue, Text>(&correct.run()).verdict(),
            Verdict::Valid,
            "seed {seed}"
        );
    }
}
