//! Verdicts, and their explanations.

use std::future::{pending, ready};

use peer::history::RegisterInput::{Read, Write};
use peer::history::RegisterOutput::{Done, Empty, Value};
use peer::history::{History, KeyValue, Model, Registers, Set, SetInput, Verdict};
use peer::prelude::*;
use support::histories::{explanation, reply};
use support::{DEADLINE, says};

#[peer_test]
async fn a_stale_read_is_explained_by_three_operations() {
    let history = History::<Registers<u64>>::new();
    for value in 0..100 {
        history
            .client(2)
            .write("x", value + 1000, ready(Err("reset")))
            .await;
        history.client(0).write("x", value, reply(())).await;
        history.client(1).write("y", 98, reply(())).await;
    }
    history.client(1).read("x", reply(Some(98))).await;

    let expected = [
        "client 0 write 98 the last write of that value",
        "client 0 write 99 the last acknowledged change",
        "client 1 read → 98 impossible",
    ];
    let lines = explanation(&history);
    assert_eq!(lines[0], "key \"x\" is not linearizable");
    says(&lines[1], &["3", "201"]);
    assert_eq!(lines[2..], expected);

    let failure = history.check().await.unwrap_err();
    assert_eq!(failure.location().line(), line!() - 1);
}

#[peer_test]
async fn an_unknown_write_may_take_effect_late_but_a_failed_one_never() {
    let history = History::<Registers<u64>>::new().timeout(Duration::ZERO);
    let client = history.client(0);
    assert_eq!(client.write("x", 1, pending::<peer::Result>()).await, None);
    // The outcome of a dropped operation is unknown, too.
    drop(client.invoke("x", Write(2)));
    client.invoke("x", Write(3)).fail("refused");
    client.invoke("y", Write(4)).ok(Done);

    for output in [Empty, Value(2), Value(1)] {
        client.invoke("x", Read).ok(output);
    }
    assert_eq!(history.verdict(), Verdict::Valid);

    client.invoke("x", Read).ok(Value(3));
    says(&explanation(&history)[4], &["client 0 write 3", "refused"]);
}

#[peer_test]
async fn lost_and_repeated_appends_are_named() {
    for (read, note) in [
        ("bc", "missing from the reply"),
        ("abac", "is in the reply 2 times"),
    ] {
        let history = History::<KeyValue>::new();
        for value in ["a", "b", "c"] {
            history.client(0).append("x", value, reply(())).await;
        }
        history.client(0).get("x", reply(read.to_owned())).await;
        assert_eq!(
            explanation(&history)[2],
            format!("client 0 append \"a\" {note}")
        );
    }
}

#[peer_test]
async fn a_set_neither_loses_nor_invents_elements() -> peer::Result {
    let history = History::<Set<u64>>::new();
    let client = history.client(0);
    client.read("s", reply(Vec::new())).await;
    client.add("s", 1, reply(())).await;
    client.add("s", 2, ready(Err("reset"))).await;
    client.invoke("s", SetInput::Add(3)).fail("full");
    assert!(matches!(history.verdict(), Verdict::Undecided(_)));
    says(history.check().await.unwrap_err(), &["history.finally"]);

    client.read("s", reply(vec![2])).await;
    says(&explanation(&history)[2], &["client 0 add 1"]);

    client.read("s", reply(vec![2, 1, 1])).await;
    history.check().await?;

    client.read("s", reply(vec![1, 3, 4])).await;
    client.add("s", 4, reply(())).await;
    says(
        explanation(&history).join("\n"),
        &["has elements that were not added", "contains [3, 4]"],
    );
    Ok(())
}

/// `Some` pushes, and `None` pops.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Stack(Vec<u8>);

impl Model for Stack {
    type Input = Option<u8>;
    type Output = Option<u8>;

    fn apply(&mut self, input: &Option<u8>) -> Option<u8> {
        match input {
            Some(value) => {
                self.0.push(*value);
                None
            }
            None => self.0.pop(),
        }
    }
}

/// Records concurrent pushes, and then a pop of another value. To refute that pop, the checker must
/// try every order of the pushes.
fn record_impossible_pop(history: &History<Stack>, key: &str, pushes: u8) {
    let mut open_pushes = Vec::new();
    for value in 0..pushes {
        open_pushes.push(history.client(value.into()).invoke(key, Some(value)));
    }
    for push in open_pushes {
        push.ok(None);
    }
    history.client(0).invoke(key, None).ok(Some(99));
}

#[peer_test]
async fn a_search_past_a_limit_fails_as_undecided() {
    let small = History::new().memory_limit(1 << 20);
    let short = History::new().time_limit(Duration::from_millis(50));
    for (history, limit) in [(small, "`memory_limit`"), (short, "`time_limit`")] {
        record_impossible_pop(&history, "hard", 30);
        assert!(matches!(history.verdict(), Verdict::Undecided(_)));
        says(history.check().await.unwrap_err(), &["\"hard\"", limit]);
    }
}

#[remote]
async fn is_decided_in_a_nanosecond() -> bool {
    let history = History::<Registers<u64>>::new().time_limit(Duration::from_nanos(1));
    for value in 0..5000 {
        history.client(0).write("key", value, reply(())).await;
        history.client(0).read("key", reply(Some(value))).await;
    }
    history.check().await.is_ok()
}

#[peer_test]
async fn the_timetrap_factor_multiplies_the_time_limit() -> peer::Result {
    for (factor, expected) in [("1", false), ("1e11", true)] {
        let node = ct_peer!(StartOptions::new().env_var("PEER_TIMETRAP_FACTOR", factor)).await?;
        let is_decided = node
            .call(is_decided_in_a_nanosecond, ())
            .timeout(DEADLINE)
            .await?;
        assert_eq!(is_decided, expected, "with the factor {factor}");
    }
    Ok(())
}

#[peer_test]
async fn a_hard_key_does_not_hide_a_wrong_reply() {
    let history = History::new().memory_limit(usize::MAX);
    record_impossible_pop(&history, "hard", 30);
    record_impossible_pop(&history, "easy", 2);
    says(
        explanation(&history).join("\n"),
        &["key \"easy\"", "the model returns Some(0) or Some(1)"],
    );
}
