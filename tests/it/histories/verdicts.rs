//! Verdicts, and their explanations.

use std::future::{pending, ready};

use peer::history::RegisterInput::{Read, Write};
use peer::history::RegisterOutput::{Done, Empty, Value};
use peer::history::{Checker, History, KeyValue, Model, Registers, Set, SetInput, Verdict};
use peer::prelude::*;
use support::histories::{explanation, reply};
use support::says;

/// Asserts that the check fails because the history is vacuous, with all of `parts` in its
/// explanation.
async fn is_vacuous<C: Checker>(history: &History<C>, parts: &[&str]) {
    let Verdict::Vacuous(why) = history.verdict() else {
        panic!("{:?}", history.verdict())
    };
    says(&why, parts);
    says(
        history.check().await.unwrap_err(),
        &Vec::from_iter(why.lines()),
    );
}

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
    drop(client.invoke("x", Write(2)));
    client.invoke("x", Write(3)).fail("refused");
    client.invoke("y", Write(4)).ok(Done);
    [Empty, Value(2), Value(1)]
        .into_iter()
        .for_each(|output| client.invoke("x", Read).ok(output));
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
        self.0.extend(input);
        if input.is_none() { self.0.pop() } else { None }
    }
}

/// Concurrent pushes, and a pop of another value.
fn impossible_pop(history: &History<Stack>, key: &str, pushes: u8) {
    let open: Vec<_> = (0..pushes)
        .map(|value| history.client(value.into()).invoke(key, Some(value)))
        .collect();
    open.into_iter().for_each(|push| push.ok(None));
    history.client(0).invoke(key, None).ok(Some(99));
}

#[peer_test]
async fn a_search_past_a_limit_fails_as_undecided() {
    let (small, short) = (
        History::new().memory_limit(1 << 20),
        History::new().time_limit(Duration::from_millis(50)),
    );
    for (history, limit) in [(small, "`memory_limit`"), (short, "`time_limit`")] {
        impossible_pop(&history, "hard", 30);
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
        assert_eq!(
            node.call(is_decided_in_a_nanosecond, ())
                .timeout(support::DEADLINE)
                .await?,
            expected
        );
    }
    Ok(())
}

#[peer_test]
async fn a_hard_key_does_not_hide_a_wrong_reply() {
    let history = History::new().memory_limit(usize::MAX);
    impossible_pop(&history, "hard", 30);
    impossible_pop(&history, "easy", 2);
    says(
        explanation(&history).join("\n"),
        &["key \"easy\"", "the model returns Some(0) or Some(1)"],
    );
}

#[peer_test]
async fn a_history_with_hardly_any_success_fails() {
    let history = History::<Registers<u64>>::new();
    is_vacuous(&history, &[]).await;
    history.client(0).invoke("x", Read).ok(Empty);
    (0..29).for_each(|_| history.client(0).invoke("x", Read).unknown("404"));
    is_vacuous(&history, &["1 of 30", "404"]).await;
    (0..100).for_each(|value| history.client(0).invoke("x", Write(value)).ok(Done));
    is_vacuous(&history, &["30 operations of one kind"]).await;
}

#[peer_test]
async fn a_history_without_a_read_fails() {
    let history = History::<Registers<u64>>::new();
    history.client(0).write("x", 1, reply(())).await;
    is_vacuous(&history, &[]).await;
}

/// Its input is a tuple, so all operations have one discriminant. Adding 0 reads.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Counter(u64);

impl Model for Counter {
    type Input = (u64,);
    type Output = Option<u64>;

    fn apply(&mut self, (amount,): &(u64,)) -> Option<u64> {
        self.0 += amount;
        (*amount == 0).then_some(self.0)
    }

    fn is_read(input: &(u64,)) -> bool {
        input.0 == 0
    }
}

#[peer_test]
async fn a_model_whose_reads_fail_proves_nothing() {
    let history = History::<Counter>::new();
    (0..100).for_each(|_| history.client(0).invoke("x", (1,)).ok(None));
    history.client(0).invoke("x", (0,)).unknown("timed out");
    is_vacuous(&history, &[]).await;
    history.client(0).invoke("x", (0,)).ok(Some(100));
    assert_eq!(history.verdict(), Verdict::Valid);
    (0..30).for_each(|_| history.client(0).invoke("x", (0,)).unknown("timed out"));
    is_vacuous(&history, &[" 32 "]).await;
}
