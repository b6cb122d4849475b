//! Calls whose function cannot be found, or whose values cannot be encoded or decoded.

use peer::prelude::*;
use serde::{Deserialize, Serialize, Serializer};
use support::{goes_on, says};

const HERE: &str = module_path!();

#[remote]
fn sum(a: u64, b: u64) -> u64 {
    a + b
}

fn not_remote(a: u64) -> u64 {
    a
}

#[peer_test(nodes = 1)]
async fn a_reply_that_does_not_decode_fails_only_its_call(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let concurrent = tokio::spawn(node.call(sum, (4, 5)));

    let as_text = node.apply::<String, _>(HERE, "sum", (1, 2));
    let error = as_text.await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    assert!(!error.is_badarg(), "{error}");
    says(&error, &[&node.node(), &format!("{HERE}::sum")]);
    says(&error, &["cannot decode the reply", "String"]);

    let as_pair = node.apply::<(u64, u64), _>(HERE, "sum", (1, 2));
    let error = as_pair.await.unwrap_err();
    assert!(error.is_codec(), "{error}");

    assert_eq!(node.apply::<u64, _>(HERE, "sum", (1, 2)).await?, 3);
    assert_eq!(concurrent.await??, 9);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn arguments_that_do_not_decode_name_both_signatures(nodes: Nodes) {
    let node = &nodes[0];
    let calls: [(peer::Call<u64>, &str); 5] = [
        (node.apply(HERE, "sum", ("one", 2)), "sum(&str, i32) -> u64"),
        (node.apply(HERE, "sum", (1,)), "sum(i32,) -> u64"),
        (
            node.apply(HERE, "sum", (1, 2, 3)),
            "sum(i32, i32, i32) -> u64",
        ),
        (node.apply(HERE, "sum", ()), "sum() -> u64"),
        (node.apply(HERE, "sum", (-1, 2)), "sum(i32, i32) -> u64"),
    ];
    for (call, called_signature) in calls {
        let error = call.await.unwrap_err();
        assert!(error.is_badarg(), "{error}");
        assert!(!error.is_codec(), "{error}");
        says(&error, &[&node.node(), &format!("{HERE}::sum")]);
        says(&error, &[called_signature, "fn sum(a: u64, b: u64) -> u64"]);
    }
    goes_on(node).await;
}

#[peer_test(nodes = 1)]
async fn a_missing_function_is_undef(nodes: Nodes) {
    let node = &nodes[0];
    let in_missing_crate = node.apply::<u64, _>("mydb::admin", "rows", ());
    let error = in_missing_crate.await.unwrap_err();
    assert!(error.is_undef(), "{error}");
    assert!(!error.is_badarg(), "{error}");
    says(&error, &[&node.node(), "mydb::admin::rows"]);
    says(&error, &["#[remote]", "`use mydb as _;`"]);

    let in_wrong_module = node.apply::<u64, _>("calls", "sum", (1, 2));
    let error = in_wrong_module.await.unwrap_err();
    assert!(error.is_undef(), "{error}");
    says(&error, &["`calls::sum`", &format!("`{HERE}::sum`")]);
    goes_on(node).await;
}

#[peer_test(nodes = 1, strict)]
async fn only_a_call_by_name_needs_the_attribute(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(not_remote, (1,)).await?, 1);

    let by_name = nodes[0].apply::<u64, _>(HERE, "not_remote", (1,));
    assert!(by_name.await.unwrap_err().is_undef());
    Ok(())
}

/// Calls one of two functions whose types have the same name.
trait CallTwin {
    fn call_twin(&self) -> peer::Call<u32>;
}

const _: () = {
    #[remote]
    fn twin() -> u32 {
        1
    }

    impl CallTwin for Peer {
        fn call_twin(&self) -> peer::Call<u32> {
            self.call(twin, ())
        }
    }
};

const _: () = {
    #[remote]
    fn twin() -> u32 {
        2
    }
};

#[peer_test(nodes = 1)]
async fn two_functions_with_one_name_are_ambiguous_only_by_name(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let error = node.apply::<u32, _>(HERE, "twin", ()).await.unwrap_err();
    assert!(error.is_undef(), "{error}");
    says(&error, &["two functions", "rename one of them"]);
    let locations = error.to_string().matches("refused.rs:").count();
    assert_eq!(locations, 2, "both locations are named in: {error}");

    assert_eq!(node.call_twin().await?, 1);
    Ok(())
}

/// Can be deserialized, but not serialized.
#[derive(Debug, Deserialize)]
struct Unwritable;

impl Serialize for Unwritable {
    fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(serde::ser::Error::custom("no way to write this"))
    }
}

#[remote]
fn unwritable() -> Unwritable {
    Unwritable
}

#[remote]
fn take(value: Unwritable) {
    let Unwritable = value;
}

#[peer_test(nodes = 1)]
async fn a_value_that_cannot_be_encoded_fails_its_call(nodes: Nodes) {
    let node = &nodes[0];
    let error = node.call(take, (Unwritable,)).await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    says(&error, &["refused::take", "cannot encode the arguments"]);

    let by_name = node.apply::<(), _>(HERE, "take", (Unwritable,));
    let error = by_name.await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    says(&error, &["no way to write this"]);

    let error = node.call(unwritable, ()).await.unwrap_err();
    assert!(error.is_codec(), "{error}");
    says(&error, &["refused::unwritable", "cannot encode its result"]);
    goes_on(node).await;
}
