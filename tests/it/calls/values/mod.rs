//! A value arrives equal on every path, or its operation fails with the message of its type.

use std::fmt::Debug;

use peer::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use support::says;

mod changes;
mod encoding;
mod samples;
mod warnings;

use samples::{Case, Status, case};

const HERE: &str = module_path!();
const SEEDS: std::ops::Range<u64> = 0..200;

/// Compares the texts, because NaN does not equal itself.
#[track_caller]
fn assert_same<T: Debug>(arrived: &T, sent: &T) {
    assert_eq!(format!("{arrived:?}"), format!("{sent:?}"));
}

fn cases() -> Vec<Case> {
    SEEDS.map(case).collect()
}

#[remote]
fn echo(seed: u64, arrived: Case) -> Case {
    assert_same(&arrived, &case(seed));
    arrived
}

#[remote]
fn send_back(arrived: Case, to: peer::Address<Case>) {
    to.send(arrived);
}

#[remote]
async fn forward() -> peer::Result {
    let case = mailbox::<Case>("cases").recv().await?;
    peer::node::origin().unwrap().send("cases", case);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn arguments_and_results_arrive_equal(nodes: Nodes) -> peer::Result {
    for seed in SEEDS {
        let sent = case(seed);
        assert_same(&nodes[0].call(echo, (seed, sent.clone())).await?, &sent);
        assert_same(&nodes.call_all(echo, (seed, sent.clone())).await?[0], &sent);
        assert_same(&nodes[0].apply(HERE, "echo", (seed, &sent)).await?, &sent);
    }
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn casts_and_messages_arrive_equal(nodes: Nodes) -> peer::Result {
    let inbox = mailbox::<Case>("cases");
    for sent in cases() {
        nodes[0].cast(send_back, (sent.clone(), inbox.address()));
        assert_same(&inbox.recv().await?, &sent);

        nodes[0].send("cases", &sent);
        nodes[0].call(forward, ()).await?;
        assert_same(&inbox.recv().await?, &sent);
    }
    Ok(())
}

#[peer::shared]
fn shared_echo(arrived: Vec<Case>) -> Vec<Case> {
    arrived
}

#[peer_test]
fn the_values_of_a_shared_function_arrive_equal() {
    assert_same(&shared_echo(cases()), &cases());
}

#[peer_group]
mod shared_fixture {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Cases(Vec<Case>);

    #[init_per_group(shared)]
    fn make() -> Cases {
        Cases(cases())
    }

    #[peer_test]
    fn arrives_equal(arrived: &Cases) {
        assert_same(&arrived.0, &cases());
    }
}

#[remote]
fn status() -> Status {
    Status {
        leader: None,
        term: 1,
        members: vec![0, 1, 2],
    }
}

#[peer_test(nodes = 1)]
async fn a_skipped_field_does_not_shift_the_others(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(status, ()).await?, status());
    Ok(())
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(try_from = "u32")]
struct Even(u32);

impl TryFrom<u32> for Even {
    type Error = String;

    fn try_from(number: u32) -> Result<Self, String> {
        if number.is_multiple_of(2) {
            Ok(Self(number))
        } else {
            Err(format!("{number} is odd"))
        }
    }
}

#[remote]
fn halve(number: Even) -> Even {
    Even(number.0 / 2)
}

#[peer_test(nodes = 1)]
async fn a_refusal_has_the_message_of_the_type(nodes: Nodes) {
    let odd_argument = nodes[0].call(halve, (Even(7),));
    says(odd_argument.await.unwrap_err(), &["7 is odd"]);

    let odd_result = nodes[0].call(halve, (Even(6),));
    says(odd_result.await.unwrap_err(), &["3 is odd"]);

    let odd_result_by_name = nodes[0].apply::<Even, _>(HERE, "halve", (6,));
    says(odd_result_by_name.await.unwrap_err(), &["3 is odd"]);

    let inbox = mailbox::<Even>("even");
    inbox.address().send(Even(5));
    says(inbox.recv().await.unwrap_err(), &["5 is odd"]);
}

#[remote]
async fn echo_json(value: Value) -> Value {
    value
}

#[peer_test(nodes = 1)]
async fn a_value_may_be_nested_up_to_the_limit(nodes: Nodes) -> peer::Result {
    let nested =
        |levels| (0..levels).fold(Value::Null, |inner, _| Value::from_iter([("in", inner)]));
    // The tuple of arguments is a level, too.
    assert!(nodes[0].call(echo_json, (nested(511),)).await? == nested(511));

    let error = nodes[0].call(echo_json, (nested(512),)).await.unwrap_err();
    assert!(error.is_codec());
    says(error, &["512 levels"]);
    Ok(())
}

type NestedOptions = Option<Option<Option<u8>>>;

#[remote]
fn echo_options(value: NestedOptions) -> NestedOptions {
    value
}

#[remote]
fn send_options(to: peer::Address<NestedOptions>, value: NestedOptions) {
    to.send(value);
}

#[peer_test]
async fn nested_options_arrive_equal() -> peer::Result {
    let peer = ct_peer!().await?;
    let inbox = mailbox::<NestedOptions>("inbox");
    for value in [None, Some(None), Some(Some(None)), Some(Some(Some(1)))] {
        assert_eq!(peer.call(echo_options, (value,)).await?, value);

        peer.call(send_options, (inbox.address(), value)).await?;
        assert_eq!(inbox.recv().await?, value);
    }
    peer.stop().await?;
    Ok(())
}
