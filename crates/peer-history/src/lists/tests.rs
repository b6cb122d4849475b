//! Checks the verdicts and the explanations on small histories that are written out by hand.

use std::time::Duration;

use super::Isolation::{
    self, ReadCommitted, Serializable, Snapshot, StrictSerializable, StrongSnapshot,
};
use super::transaction::Transaction;
use super::{Lists, Step};
use crate::checker::CoverageGap;
use crate::tests::{AMPLE, explanation, failed, sequence, unknown};
use crate::{CheckResult, Limits, Outcome, Verdict, decide, file};

pub(super) const LEVELS: [Isolation; 5] = [
    ReadCommitted,
    Snapshot,
    StrongSnapshot,
    Serializable,
    StrictSerializable,
];

/// Parses transactions that run one after the other, such as `"x+1 y=; x=1 y+2 fail"`. `x+1`
/// appends 1, and `x=12` reads `[1, 2]`. The words `fail`, `unknown` and `final` mark a
/// transaction.
fn history(text: &str) -> Vec<Transaction> {
    let mut transactions = sequence(text.split(';').map(parse_transaction));
    for (transaction, text) in transactions.iter_mut().zip(text.split(';')) {
        transaction.is_final = text.contains("final");
    }
    transactions
}

fn parse_transaction(text: &str) -> (Vec<Step>, Outcome<Vec<Vec<u64>>>) {
    let mut steps = Vec::new();
    let mut lists = Vec::new();
    for word in text.split_whitespace() {
        if let Some((key, value)) = word.split_once('+') {
            steps.push(Step::Append(key.to_owned(), parse_digits(value)[0]));
        } else if let Some((key, values)) = word.split_once('=') {
            steps.push(Step::Read(key.to_owned()));
            lists.push(parse_digits(values));
        }
    }

    let outcome = if text.contains("unknown") {
        unknown()
    } else if text.contains("fail") {
        failed()
    } else {
        Outcome::Ok(lists)
    };
    (steps, outcome)
}

fn parse_digits(text: &str) -> Vec<u64> {
    text.bytes().map(|digit| u64::from(digit - b'0')).collect()
}

pub(super) fn check(history: &[Transaction], isolation: Isolation) -> CheckResult {
    let limits = Limits {
        bytes: usize::MAX,
        ..AMPLE
    };
    decide::<Lists>(history, isolation, limits, Duration::ZERO)
}

/// Whether `level` forbids all that `other` forbids.
fn includes(level: Isolation, other: Isolation) -> bool {
    level >= other && (level, other) != (Serializable, StrongSnapshot)
}

/// Asserts that the verdict names this anomaly, or that the history is valid.
fn expect(history: &[Transaction], level: Isolation, anomaly: Option<&str>) {
    match (check(history, level).verdict, anomaly) {
        (Verdict::Valid, None) => {}
        (Verdict::Invalid(why), Some(name)) if why.lines().next().unwrap().contains(name) => {}
        (other, _) => panic!("expected {anomaly:?} at {level}: {other:?}\n{history:?}"),
    }
}

#[test]
fn each_anomaly_is_forbidden_from_its_level_on() {
    for (text, weakest, name) in [
        ("x+1; x=12", ReadCommitted, "garbage read"),
        ("x+1; x=11", ReadCommitted, "duplicate append"),
        ("x+1 fail; y+1; x=1", ReadCommitted, "G1a"),
        ("x+1 x+2; x=1", ReadCommitted, "G1b"),
        ("x+1 x+2 unknown; y+1; x=1", ReadCommitted, "G1b"),
        ("x=1 x+1", ReadCommitted, "future read"),
        ("x+1; x+2; x=12; x=2", ReadCommitted, "incompatible order"),
        ("x+1 x+2; x=21", ReadCommitted, "torn appends"),
        ("x+1 x+2; x=2", ReadCommitted, "torn appends"),
        ("x+1 y+1; x+2 y+2; x=12 y=21", ReadCommitted, "G0 "),
        ("x+1 y=1; y+1 x=1", ReadCommitted, "G1c "),
        ("x+1; x=1; x+2; x=2 final", ReadCommitted, "lost append"),
        ("x+1; x+2; x=1 final", ReadCommitted, "lost append"),
        (
            "x+1; x+2 unknown; x=12; x=1 final",
            ReadCommitted,
            "lost append",
        ),
        (
            "x+1 y+2 unknown; z+3; x=1; y= final",
            ReadCommitted,
            "lost append",
        ),
        ("x+1 fail; x=1; x+1; x=1", ReadCommitted, "G1a"),
        ("x= x+2; x+1; x=12", Snapshot, "G-single (lost update)"),
        ("x= x+1; x= x+2", Snapshot, "lost update"),
        ("x+1 x=1; x+2; x= x+3", Snapshot, "lost update"),
        ("x+1; x+2 x=1", Snapshot, "internal"),
        ("x+1; x= x=1", Snapshot, "internal"),
        ("x+1 y+1; x=1 y=", Snapshot, "G-single "),
        ("x+1 y+1 unknown; z+1; x=1 y=", Snapshot, "G-single "),
        ("x+1; y+1; x=1 y=; x= y=1", Snapshot, "G-nonadjacent "),
        ("x+1; x+2; x=1", StrongSnapshot, "G-single-realtime"),
        ("x+1; x+2; x=21", StrongSnapshot, "G0-realtime"),
        ("x=1; x+1", StrongSnapshot, "G1c-realtime"),
    ] {
        for level in LEVELS {
            expect(
                &history(text),
                level,
                includes(level, weakest).then_some(name),
            );
        }
    }
}

#[test]
fn each_anomaly_of_concurrent_transactions_is_forbidden_from_its_level_on() {
    for (text, seconds, weakest, name) in [
        (
            "x= y+1; y= x+1; x=1 y=1",
            &[(0, 2), (1, 3), (4, 5)][..],
            Serializable,
            "G2-item (write skew)",
        ),
        (
            "x= y+1; x+1; y= z+1; z=1",
            &[(0, 9), (1, 2), (3, 4), (10, 11)],
            StrictSerializable,
            "G2-item-realtime",
        ),
        (
            "x+1; x=1; x=",
            &[(0, 9), (1, 2), (3, 4)],
            StrongSnapshot,
            "G-single-realtime (stale read)",
        ),
    ] {
        let mut history = history(text);
        for (transaction, (begin, end)) in history.iter_mut().zip(seconds) {
            transaction.begin = Duration::from_secs(*begin);
            transaction.end = Duration::from_secs(*end);
        }
        for level in LEVELS {
            expect(&history, level, includes(level, weakest).then_some(name));
        }
    }
}

#[test]
fn write_skew_without_overlap_is_also_a_stale_read() {
    let skew = Some("G2-item (write skew)");
    let stale = Some("strong snapshot isolation: G-single-realtime (stale read)");
    for (level, anomaly) in LEVELS.into_iter().zip([None, None, stale, skew, skew]) {
        expect(&history("x= y+1; y= x+1"), level, anomaly);
    }
}

#[test]
fn levels_sort_by_strength_and_keep_their_numbers() {
    assert!(LEVELS.is_sorted_by(|weaker, stronger| weaker < stronger));
    assert_eq!(LEVELS.map(|level| level as u8), [0, 1, 4, 2, 3]);
}

#[test]
fn unknown_and_repeated_transactions_are_not_blamed() {
    for text in [
        "x+1 unknown; x+2; x=2; x=21",
        "x+1 y+1 unknown; x+2; x=2 y= final",
        "x+1 fail; x+1; x=1",
    ] {
        for level in LEVELS {
            expect(&history(text), level, None);
        }
    }
}

#[test]
fn a_cycle_is_explained_by_whole_transactions_and_one_sentence_for_each_dependency() {
    let result = check(
        &history("z+9; x=4 z=9 y+1; y+2 w=; w+3 x+4; y=12"),
        Serializable,
    );
    let edges: Vec<_> = result
        .violation
        .iter()
        .flat_map(|violation| &violation.cycle)
        .map(|edge| edge.kind)
        .collect();
    assert_eq!(edges, ["ww", "rw", "wr"]);
    let expected = [
        "the history violates serializability: G-single (read skew)",
        "client 1 T1: read x → [4], read z → [9], append y 1",
        "client 2 T2: append y 2, read w → []",
        "client 3 T3: append w 3, append x 4",
        "T1 comes before T2, because T2 appended 2 to y after the 1 of T1",
        "T2 comes before T3, because T2 read w without the 3 that T3 appended",
        "T3 comes before T1, because T1 read the 4 that T3 appended to x",
        "so T1 would have to come before itself",
    ];
    assert_eq!(explanation(result), expected);
}

#[test]
fn a_read_with_an_own_append_in_its_middle_is_no_lost_update() {
    let lines = explanation(check(&history("x+1 x=12; x+2; x=12 x+3"), Snapshot));
    assert_eq!(
        lines[2..],
        ["T1 read [1, 2] from x, which does not end with its own appends [1]"]
    );
}

#[test]
fn mistakes_of_the_workload_are_not_blamed_on_the_server() {
    let is_undecided = |history: &[Transaction], text| {
        let verdict = check(history, Serializable).verdict;
        matches!(verdict, Verdict::Undecided(why) if why.contains(text))
    };
    assert!(is_undecided(
        &history("x+1; x+1; x=11"),
        "1 was appended to \"x\" twice"
    ));
    let mut short = history("x+1; x=1 y=");
    short[1].outcome = Outcome::Ok(vec![vec![1]]);
    assert!(is_undecided(&short, "one list for each read"));
    assert_eq!(
        check(&history("x+1; x="), Serializable).coverage_gaps,
        [CoverageGap::NothingRead]
    );
    for text in ["x+1; x+2", "x+1 fail; x="] {
        assert!(
            matches!(
                check(&history(text), Serializable).verdict,
                Verdict::Vacuous(_)
            ),
            "{text}"
        );
    }
}

#[test]
fn a_check_past_a_limit_is_undecided() {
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
        let verdict =
            decide::<Lists>(&history("x+1; x=1"), Serializable, limits, Duration::ZERO).verdict;
        assert!(
            matches!(&verdict, Verdict::Undecided(why) if why.contains(hint)),
            "{verdict:?}"
        );
    }
}

#[test]
fn a_long_chain_neither_overflows_the_stack_nor_lengthens_the_cycle() {
    let append = |value| {
        (
            vec![Step::Append(format!("k{value}"), value)],
            Outcome::Ok(vec![]),
        )
    };
    let stale = (vec![Step::Read("k0".to_owned())], Outcome::Ok(vec![vec![]]));
    let result = check(
        &sequence((0..20_000).map(append).chain([stale])),
        StrictSerializable,
    );
    assert_eq!(
        result
            .violation
            .unwrap()
            .rows
            .iter()
            .map(|row| row.client)
            .collect::<Vec<_>>(),
        [0, 20_000]
    );
}

#[test]
fn the_level_is_saved_with_the_history() {
    for level in LEVELS {
        let bytes = file::encode::<Lists>(&history("x= y+1; y= x+1"), level).unwrap();
        assert_eq!(file::decode::<Lists>(&bytes).unwrap().1, level);
    }
}
