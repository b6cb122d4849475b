//! A negative answer is no success, for `eventually` and for `Ready::Check`.

use std::sync::atomic::{AtomicUsize, Ordering};

use peer::prelude::*;
use support::outcomes::{ANY, lines_like};
use support::{DEADLINE, SHORT, driven, run};

use crate::servers::sh;

#[remote]
fn is_leader() -> bool {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    CALLS.fetch_add(1, Ordering::Relaxed) % 3 == 2
}

#[peer_test(nodes = 1, strict)]
async fn eventually_waits_for_a_call_to_return_true(nodes: Nodes) -> peer::Result {
    assert!(eventually(DEADLINE, || nodes[0].call(is_leader, ())).await?);
    assert!(
        eventually(DEADLINE, || tokio::time::timeout(
            DEADLINE,
            nodes[0].call(is_leader, ())
        ))
        .await??
    );
    let never = eventually(SHORT, async || Ok::<_, String>(Err::<(), _>("refused"))).await;
    assert!(never.unwrap_err().is_timeout());
    Ok(())
}

#[peer_test(strict)]
async fn a_check_with_a_time_limit_waits_for_its_inner_result() -> peer::Result {
    let file = priv_dir()?.join("up");
    let options = sh("touch \"$UP\"; exec sleep 1000").env([("UP", file.to_str().unwrap())]);
    let check =
        async move || tokio::time::timeout(DEADLINE, async { std::fs::metadata(&file) }).await;
    ct_peer!(options.ready(Ready::Check(check))).await?;
    Ok(())
}

#[peer_test]
#[ignore = "other tests run it"]
async fn nothing_found() -> peer::Result {
    assert_eq!(
        eventually(DEADLINE, async || Ok::<_, String>(None::<u8>)).await?,
        None
    );
    let file = priv_dir()?.join("up");
    let options = sh("touch \"$UP\"; exec sleep 1000").env([("UP", file.to_str().unwrap())]);
    ct_peer!(options.ready(Ready::Check(async move || {
        std::fs::metadata(&file).map(|_| None::<u8>)
    })))
    .await?;
    Ok(())
}

#[peer_test]
fn none_inside_ok_ends_the_wait_with_a_warning() {
    let text = run(&mut driven!("nothing_found")).passed().text();
    for wait in ["`eventually`", "`Ready::Check`"] {
        assert_eq!(
            lines_like(&text, format!("{wait}{ANY}tests/incidents/answers.rs")),
            1,
            "{text}"
        );
    }
    assert_eq!(text.matches("accepted `Ok(None)`").count(), 2, "{text}");
}

#[remote]
fn flags() -> Vec<bool> {
    vec![false]
}

#[peer_test(nodes = 2)]
#[ignore = "other tests run it"]
async fn some_say_false(nodes: Nodes) -> peer::Result {
    eventually(DEADLINE, || nodes.call_all(is_leader, ())).await?;
    eventually(DEADLINE, || async {
        nodes.call_all(is_leader, ()).await.ok()
    })
    .await?;
    nodes.call_all(is_leader, ()).await?;
    eventually(DEADLINE, || async {
        Some(nodes.try_call_all(is_leader, ()).await)
    })
    .await?;
    // Now only the first node says `true`.
    nodes[0].call(is_leader, ()).await?;
    eventually(DEADLINE, || nodes.call_all(is_leader, ())).await?;
    Ok(())
}

#[peer_test]
fn negative_answers_of_call_all_are_a_warning() {
    let text = run(&mut driven!("some_say_false")).passed().text();
    assert_eq!(
        lines_like(&text, format!("warning (answer){ANY}agree")),
        4,
        "{text}"
    );
    run(driven!("some_say_false").env("PEER_STRICT", "1")).failed();
}

#[peer_test(nodes = 2, strict)]
async fn a_list_that_is_only_data_is_no_warning(nodes: Nodes) -> peer::Result {
    eventually(DEADLINE, || nodes[0].call(flags, ())).await?;
    eventually(DEADLINE, || nodes.call_all(flags, ())).await?;
    eventually(DEADLINE, || async {
        nodes.call_all(is_leader, ()).await.map(|list| (list,))
    })
    .await?;
    eventually(DEADLINE, || async {
        nodes
            .call_all(is_leader, ())
            .await
            .map(|list| list == [true; 2])
    })
    .await?;

    nodes[0].call(is_leader, ()).await?;
    let has_one_leader = |list: &Vec<bool>| list[0] != list[1];
    eventually(DEADLINE, || async {
        nodes
            .call_all(is_leader, ())
            .await
            .ok()
            .filter(has_one_leader)
    })
    .await?;
    Ok(())
}
