//! Histories that fail their check because they prove nothing.

use peer::history::RegisterInput::{Delete, Read, Write};
use peer::history::RegisterOutput::{Done, Empty, Value};
use peer::history::{Checker, History, Model, Registers, Verdict};
use peer::prelude::*;
use support::histories::reply;
use support::says;

/// Asserts that the check fails because the history is vacuous, with all of `parts` in its
/// explanation.
async fn assert_vacuous<C: Checker>(history: &History<C>, parts: &[&str]) {
    let Verdict::Vacuous(why) = history.verdict() else {
        panic!("{:?}", history.verdict())
    };
    says(&why, parts);

    let failure = history.check().await.unwrap_err();
    says(failure, &Vec::from_iter(why.lines()));
}

#[peer_test]
async fn a_history_with_hardly_any_success_fails() {
    let history = History::<Registers<u64>>::new();
    assert_vacuous(&history, &[]).await;

    history.client(0).invoke("x", Read).ok(Empty);
    for _ in 0..29 {
        history.client(0).invoke("x", Read).unknown("404");
    }
    assert_vacuous(&history, &["1 of 30", "404"]).await;

    // Successful writes do not make up for the failed reads.
    for value in 0..100 {
        history.client(0).invoke("x", Write(value)).ok(Done);
    }
    assert_vacuous(&history, &["1 of 30 requests like `read`"]).await;
}

#[peer_test(strict)]
async fn a_fallback_that_hardly_succeeds_fails_no_strict_test() -> peer::Result {
    let history = History::<Registers<u64>>::new();
    let client = history.client(0);
    for _ in 0..100 {
        client.invoke("x", Write(1)).ok(Done);
        client.invoke("x", Read).ok(Value(1));
    }

    // During a fault, the client tries a delete after each write that has failed.
    for _ in 0..30 {
        client.invoke("x", Write(1)).fail("no leader");
        client.invoke("x", Delete).fail("no leader");
    }
    history.check().await
}

#[peer_test]
async fn a_history_without_a_read_fails() {
    let history = History::<Registers<u64>>::new();
    history.client(0).write("x", 1, reply(())).await;
    assert_vacuous(&history, &[]).await;
}

/// Its input is a tuple and not an enum, so only `is_read` tells its operations apart.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Counter(u64);

impl Counter {
    const READ: (u64,) = (0,);
    const INCREMENT: (u64,) = (1,);
}

impl Model for Counter {
    type Input = (u64,);
    type Output = Option<u64>;

    fn apply(&mut self, input: &(u64,)) -> Option<u64> {
        self.0 += input.0;
        Self::is_read(input).then_some(self.0)
    }

    fn is_read(input: &(u64,)) -> bool {
        *input == Self::READ
    }
}

#[peer_test]
async fn a_model_whose_reads_fail_proves_nothing() {
    let history = History::<Counter>::new();
    let client = history.client(0);
    for _ in 0..100 {
        client.invoke("x", Counter::INCREMENT).ok(None);
    }
    client.invoke("x", Counter::READ).unknown("timed out");
    assert_vacuous(&history, &[]).await;

    client.invoke("x", Counter::READ).ok(Some(100));
    assert_eq!(history.verdict(), Verdict::Valid);

    for _ in 0..30 {
        client.invoke("x", Counter::READ).unknown("timed out");
    }
    assert_vacuous(&history, &[" 32 "]).await;
}
