//! Histories whose requests are calls: which of them are aborted, and which take turns.

use std::cell::Cell;
use std::future::ready;

use peer::history::{History, Outcome, RegisterInput, Registers, RequestError};
use peer::prelude::*;
use support::histories::{explanation, reply};
use support::runs::assert_has_line;
use support::stores::Store;
use support::{run, says, under_libtest};

fn is_last_aborted(history: &History<Registers<u64>>) -> bool {
    match history.operations().pop().unwrap().outcome {
        Outcome::Fail(_) => true,
        Outcome::Unknown(_) => false,
        other => panic!("{other:?}"),
    }
}

#[peer_test(nodes = 1)]
async fn an_unsent_delete_does_not_excuse_a_lost_row(nodes: Nodes) -> peer::Result {
    let store = nodes[0].hold("store".to_owned(), Store::open).await?;
    let history = History::<Registers<u64>>::new();
    let client = history.client(0);
    let put = store.with((), async |store, ()| store.put("x", 1));
    client.write("x", 1, put).await;

    nodes[0].kill().await?;
    let delete = store.with((), async |store, ()| store.delete("x"));
    client.delete("x", delete).await;
    std::fs::remove_file(nodes[0].priv_dir()?.join("x"))?;

    history
        .finally(1, async |client, key| {
            let get = store.with((), async |store, ()| store.get("x"));
            client.read(key, get).await
        })
        .await?;
    says(explanation(&history).join("\n"), &["write 1", "read"]);
    Ok(())
}

#[peer_test(nodes = 2, allow = ["history"])]
async fn only_a_request_that_provably_never_began_is_aborted(nodes: Nodes) -> peer::Result {
    let (up, down) = (&nodes[0], &nodes[1]);
    down.kill().await?;
    let history = History::<Registers<u64>>::new();
    let client = history.client(0);

    client.delete("x", down.call(|| (), ())).await;
    assert!(is_last_aborted(&history));
    client.delete("x", up.apply("no", "function", ())).await;
    assert!(is_last_aborted(&history));

    let returns_error = up.call(|| -> peer::Result { Err("no quorum".into()) }, ());
    client.delete("x", returns_error).await;
    assert!(!is_last_aborted(&history));

    let second_is_unsent = async {
        up.call(|| (), ()).await?;
        down.call(|| (), ()).await
    };
    client.delete("x", second_is_unsent).await;
    assert!(!is_last_aborted(&history));

    let kills_own_node = up.call(|| peer::node::halt(0), ());
    client.delete("x", kills_own_node).await;
    assert!(!is_last_aborted(&history));
    up.gone().await;
    Ok(())
}

#[peer_test(allow = ["history"])]
async fn each_method_of_a_client_takes_an_abort() {
    let history = History::<Registers<u64>>::new();
    let client = history.client(0);
    let aborted = || ready(Err(RequestError::aborted("not the leader")));

    client.write("x", 1, aborted()).await;
    assert!(is_last_aborted(&history));
    let infallible = ready(Ok::<_, std::convert::Infallible>(()));
    assert_eq!(client.write("x", 2, infallible).await, Some(()));
    let failed = ready(Err::<_, RequestError>("reset".into()));
    client.call("x", RegisterInput::Delete, failed).await;
    assert!(!is_last_aborted(&history));
}

#[peer_test(nodes = 2, strict)]
async fn a_request_that_began_before_its_unsent_call_may_take_effect(nodes: Nodes) -> peer::Result {
    let store = nodes[0].hold("store".to_owned(), Store::open).await?;
    nodes[1].kill().await?;
    let history = History::<Registers<u64>>::new();
    let client = history.client(0);
    client.write("y", 1, reply(())).await;

    let put_and_replicate = async {
        store.with((), async |store, ()| store.put("x", 2)).await?;
        nodes[1].call(|| (), ()).await
    };
    client.write("x", 2, put_and_replicate).await;
    let get = store.with((), async |store, ()| store.get("x"));
    assert_eq!(client.read("x", get).await, Some(Some(2)));
    history.check().await
}

#[peer_test]
fn a_pass_that_needs_a_seemingly_unsent_request_is_a_warning() {
    let mut subject = under_libtest!("deletes_in_a_helper");
    let ran = run(subject.env("PEER_STRICT", "1").env("ROW", "lost"));
    ran.failed().says(&["never sent", "RequestError::aborted"]);

    run(subject.env("ROW", "kept")).passed();
}

#[peer_test(nodes = 1)]
async fn a_race_within_an_object_is_found(nodes: Nodes) -> peer::Result {
    /// The first call waits between its check and its write, until the second has checked.
    async fn set_if_empty(register: &(Cell<Option<u64>>, tokio::sync::Barrier), new: u64) -> bool {
        let is_empty = register.0.get().is_none();
        register.1.wait().await;
        if is_empty {
            register.0.set(Some(new));
        }
        is_empty
    }

    let make = async |()| Ok((Cell::new(None), tokio::sync::Barrier::new(2)));
    let register = nodes[0].hold((), make).await?;
    let history = History::<Registers<u64>>::new().timeout(support::DEADLINE);
    let set = async |rank, value| {
        let request = register.with_ref(value, set_if_empty);
        let client = history.client(rank);
        client.compare_and_set("x", None, value, request).await
    };

    assert_eq!(tokio::join!(set(0, 1), set(1, 2)), (Some(true), Some(true)));
    says(explanation(&history).join("\n"), &["client 0", "client 1"]);
    Ok(())
}

#[peer_test]
fn requests_that_take_turns_get_one_note() {
    let mut subject = under_libtest!("requests_overlap");
    let text = run(subject.env("PEER_STRICT", "1").env("METHOD", "with"))
        .passed()
        .text();
    assert_has_line(&text, &["note (history)", "calls.rs:", "`with_ref`"]);
    assert_eq!(text.matches("note (").count(), 1, "{text}");

    let text = run(subject.env("METHOD", "with_ref")).passed().text();
    assert!(!text.contains("note ("), "{text}");
}

#[peer_test]
fn requests_to_an_object_that_the_test_has_ended_are_a_warning() {
    let mut subject = under_libtest!("restarts_without_its_object");
    let ran = run(subject.env("PEER_STRICT", "1").env("THEN", "nothing"));
    ran.failed().says(&["never ran", "hold_again()"]);

    run(subject.env("THEN", "keeps_the_old_handle")).failed();
    run(subject.env("THEN", "hold_again")).passed();
    run(subject.env("THEN", "hold")).passed();
}

#[peer_test]
fn requests_to_an_old_object_of_each_are_a_warning() {
    let ran = run(under_libtest!("keeps_a_handle_of_each").env("PEER_STRICT", "1"));
    ran.failed().says(&["never ran", "that `each` has made"]);
}
