//! Checks the verdicts on small logs that are written out by hand.

use std::time::Duration;

use super::LogInput::{self, Append, Poll, Read};
use super::LogOutput::{self, Appended, Records};
use crate::tests::{AMPLE, check, explanation, failed, involved, sequence, unknown};
use crate::{Log, Outcome, Verdict, decide};

type Recorded = (LogInput<char>, Outcome<LogOutput<char>>);

fn append(value: char, offset: impl Into<Option<u64>>) -> Recorded {
    (Append(value), Outcome::Ok(Appended(offset.into())))
}

/// `records` has a digit and a letter for each record, as in `"1a 2b"`.
fn reply(request: LogInput<char>, records: &str) -> Recorded {
    let record = |text: &str| (text[..1].parse().unwrap(), text.chars().last().unwrap());
    (
        request,
        Outcome::Ok(Records(records.split_whitespace().map(record).collect())),
    )
}

/// Checks the appends of `a`, `b` and `c` at the offsets 1, 2 and 4, followed by `rest`.
fn headline_after_three_appends(rest: impl IntoIterator<Item = Recorded>) -> String {
    headline(
        [append('a', 1), append('b', 2), append('c', 4)]
            .into_iter()
            .chain(rest),
    )
}

/// Returns the first line of the explanation of an invalid history, or else the whole verdict.
fn headline(operations: impl IntoIterator<Item = Recorded>) -> String {
    match check::<Log<char>>(&sequence(operations)).verdict {
        Verdict::Invalid(why) => why.lines().next().unwrap().replace("key \"x\" ", ""),
        other => format!("{other:?}"),
    }
}

// Reads whose headlines `each_defect_of_a_read_is_named` pins. Other tests compare their headlines
// with those.
const DUPLICATED: &str = "1a 2b 4c 5b";
const REORDERED: &str = "2b 1a 4c";
const INVENTED: &str = "1a 2b 3z 4c";

/// Returns the headline for the appends of `a`, `b` and `c`, followed by one read.
fn headline_of_read(records: &str) -> String {
    headline_after_three_appends([reply(Read, records)])
}

#[test]
fn each_defect_of_a_read_is_named() {
    for (records, expected) in [
        ("1a 2b 4c", "Valid"),
        ("1a 2b", "lost 1 of 3 acknowledged records"),
        ("1a 4c", "lost 1 of 3 acknowledged records"),
        (DUPLICATED, "has a duplicated record"),
        ("1a 2b 2b 4c", "has a duplicated record"),
        ("1a 2b 5c", "has a duplicated record"),
        ("1a 2b 2c", "has two records at one offset"),
        (REORDERED, "has reordered records"),
        (
            "1b 2a 4c",
            "has reordered records: the record that was acknowledged at offset 1 has moved",
        ),
        (INVENTED, "has an invented record, which was not appended"),
    ] {
        assert_eq!(headline_of_read(records), expected, "{records}");
    }
}

#[test]
fn a_poll_may_end_early_but_neither_skips_nor_goes_back() {
    for (from, records, expected) in [
        (0, "", "Valid"),
        (2, "2b", "Valid"),
        (3, "4c", "Valid"),
        (2, "4c", "lost or skipped a record"),
        (0, "1a 4c", "lost or skipped a record"),
        (2, "1a 2b", &headline_of_read(REORDERED)),
        (2, "2c", "has replicas that disagree about offset 2"),
    ] {
        assert_eq!(
            headline_after_three_appends([reply(Poll(from), records), reply(Read, "1a 2b 4c")]),
            expected,
            "{records}"
        );
    }
}

#[test]
fn polls_decide_only_if_they_return_every_acknowledged_record() {
    assert_eq!(
        headline_after_three_appends([reply(Poll(0), "1a 2b"), reply(Poll(3), "4c")]),
        "Valid"
    );
    let undecided = headline_after_three_appends([reply(Poll(0), "1a 2b")]);
    assert!(
        undecided.starts_with("Undecided") && undecided.contains("no poll returned 'c'"),
        "{undecided}"
    );
}

#[test]
fn a_final_poll_that_ends_early_is_no_proof() {
    let verdict = |second| {
        let mut history = sequence([
            append('a', 1),
            append('b', 2),
            reply(Poll(0), "1a 2b"),
            reply(Poll(0), second),
        ]);
        for poll in &mut history[2..] {
            poll.is_final = true;
        }
        check::<Log<char>>(&history).verdict
    };
    assert_eq!(verdict("1a 2b"), Verdict::Valid);
    assert!(
        matches!(verdict("1a"), Verdict::Undecided(why) if why.contains("polls of client 3 lack 'b'"))
    );
}

#[test]
fn an_unknown_append_may_appear_once_and_must_then_stay() {
    let with = |outcome, polled, read| {
        headline_after_three_appends([
            (Append('d'), outcome),
            reply(Poll(5), polled),
            reply(Read, read),
        ])
    };
    assert_eq!(with(unknown(), "", "1a 2b 4c"), "Valid");
    assert_eq!(with(unknown(), "5d", "1a 2b 4c 5d"), "Valid");
    let vanished = sequence([
        append('a', 1),
        (Append('d'), unknown()),
        reply(Poll(5), "5d"),
        reply(Read, "1a"),
    ]);
    assert_eq!(involved(check::<Log<char>>(&vanished)), [2, 3]);
    assert_eq!(
        with(unknown(), "", "1a 2b 4c 5d 6d"),
        headline_of_read(DUPLICATED)
    );
    assert_eq!(
        with(failed(), "", "1a 2b 4c 5d"),
        headline_of_read(INVENTED)
    );
    let too_early = headline([reply(Poll(0), "1a"), append('a', 1)]);
    assert_eq!(too_early, headline_of_read(INVENTED));
    // It may take effect after later appends.
    assert_eq!(
        headline([
            (Append('a'), unknown()),
            append('b', 1),
            reply(Read, "1b 2a")
        ]),
        "Valid"
    );
    // Each of two recorded attempts may take effect.
    assert_eq!(
        headline([
            (Append('a'), unknown()),
            append('a', 2),
            reply(Read, "1a 2a")
        ]),
        "Valid"
    );
}

#[test]
fn appends_keep_their_order_unless_they_overlap() {
    assert_eq!(
        headline([append('a', 2), append('b', 1), reply(Read, "1b 2a")]),
        headline_of_read(REORDERED)
    );
    assert_eq!(
        headline([append('a', 1), append('b', 1), reply(Poll(0), "")]),
        "acknowledged two records at offset 1"
    );
    let mut history = sequence([append('a', None), append('b', None), reply(Read, "0b 1a")]);
    assert!(explanation(check::<Log<char>>(&history))[0].ends_with(&headline_of_read(REORDERED)));
    history[0].end = history[1].end;
    assert_eq!(check::<Log<char>>(&history).verdict, Verdict::Valid);
}

#[test]
fn replicas_that_disagree_are_shown_side_by_side() {
    let appends = [
        (Append('a'), unknown()),
        (Append('b'), unknown()),
        append('c', 1),
    ];
    let history = sequence(
        appends
            .into_iter()
            .chain([reply(Read, "1c 2a 3b"), reply(Read, "1c 2b 3a")]),
    );
    let expected = [
        "client 3 read → [(1, 'c'), (2, 'a'), (3, 'b')] has 'a' at offset 2",
        "client 4 read → [(1, 'c'), (2, 'b'), (3, 'a')] has 'b' at offset 2",
    ];
    let lines = explanation(check::<Log<char>>(&history));
    assert!(
        lines[0].ends_with(&headline_after_three_appends([
            reply(Poll(2), "2c"),
            reply(Read, "1a 2b 4c")
        ])),
        "{lines:?}"
    );
    assert_eq!(lines[2..], expected);
}

#[test]
fn duplicates_can_be_allowed() {
    let check_records = |records| {
        let history = sequence([append('a', 2), append('b', 3), reply(Read, records)]);
        decide::<Log<char>>(&history, true, AMPLE, Duration::ZERO)
    };
    assert_eq!(check_records("1a 2a 3b 3b 4a").verdict, Verdict::Valid);
    assert_eq!(involved(check_records("1a 2a")), [1, 2]);
}

#[test]
fn a_late_copy_is_not_reordered() {
    let history = sequence([
        append('a', None),
        append('b', None),
        reply(Poll(2), "2b 3a"),
    ]);
    assert_eq!(
        decide::<Log<char>>(&history, true, AMPLE, Duration::ZERO).verdict,
        Verdict::Valid
    );
}

#[test]
fn a_value_that_is_two_records_is_refused() {
    for offsets in [[Some(1), Some(2)], [None, None]] {
        let undecided = headline([
            append('a', offsets[0]),
            append('a', offsets[1]),
            reply(Read, "1a"),
        ]);
        assert!(undecided.contains("'a' was appended twice"), "{undecided}");
    }
    assert_eq!(
        headline([append('a', 1), append('a', 1), reply(Read, "1a")]),
        "Valid"
    );
}
