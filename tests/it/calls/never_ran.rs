//! A call that did not run because of how the test is written is a warning, and no other call is.

use std::future::pending;

use peer::prelude::*;
use support::runs::assert_has_line;
use support::{DEADLINE, SHORT, run, says, sent, under_libtest};

/// Asserts that `subject` passes with one warning, which has `parts` and the source line that the
/// subject has printed.
#[track_caller]
fn assert_warns(subject: &str, parts: &[&str]) {
    let text = run(under_libtest!(subject).env("PEER_STRICT", "0"))
        .passed()
        .text();
    let blamed = text.lines().find_map(|line| line.split_once("blamed: "));
    let (_, location) = blamed.unwrap_or_else(|| panic!("no location in:\n{text}"));

    assert_has_line(&text, &[&["warning (call)", location], parts].concat());
    assert_eq!(text.matches("warning (").count(), 1, "{text}");
}

#[peer_test]
fn a_refused_closure_warns_even_if_the_test_expects_the_refusal() {
    let remedy = "make the variable a parameter";
    assert_warns("captures", &["never ran", remedy]);
    assert_warns("captures_in_several_nodes", &[remedy]);
    assert_warns("captures_in_a_condition", &[remedy]);
    assert_warns("passes_a_pointer", &["pass the function"]);
    assert_warns("holds_in_another_executable", &["peer.apply("]);
}

#[peer_test]
fn the_warning_fails_a_strict_test() {
    let ran = run(under_libtest!("captures").env("PEER_STRICT", "1"));
    ran.failed().says(&["never ran", r#"allow = ["call"]"#]);
}

#[peer_test(nodes = 1, strict, allow = ["call"])]
async fn the_kind_can_be_allowed(nodes: Nodes) {
    assert!(nodes[0].call(|| nodes.len(), ()).await.is_err());
}

#[peer_test]
fn another_refusal_warns_if_any_error_would_do() {
    assert_warns("misspells_a_name", &["store::opne", "`is_undef()`"]);
    assert_warns("sends_too_much", &["frame_limit", "`kind()`"]);
    assert_warns("uses_a_released_object", &["has been released"]);
    assert_warns(
        "uses_an_object_from_before_a_restart",
        &["has restarted", "hold_again()"],
    );
}

#[peer_test(nodes = 1, strict)]
async fn a_test_can_notice_that_a_restart_has_ended_its_object(nodes: Nodes) -> peer::Result {
    let mut numbers = nodes.hold_all((), async |_, ()| Ok(1)).await?;
    numbers.extend(nodes.hold_all((), async |_, ()| Ok(2)).await?);
    nodes[0].restart().await?;

    let error = numbers[0].with((), async |n, ()| *n).await.unwrap_err();
    assert!(error.is_noconnection());

    assert!(numbers[1].with((), async |n, ()| *n).await.is_err());
    let again = numbers[1].hold_again().await?;
    assert_eq!(again.with((), async |n, ()| *n).await?, 2);
    Ok(())
}

#[peer_test(strict)]
async fn a_test_can_expect_such_a_refusal() -> peer::Result {
    let start = || ct_peer!({ frame_limit: 4096 });
    let nodes = [start().await?, start().await?];

    let missing = nodes[0].apply::<(), _>("store", "compact", ());
    assert!(missing.await.unwrap_err().is_undef());

    let too_large = nodes.call_all(|bytes: Vec<u8>| bytes.len(), (vec![0; 5000],));
    let error = too_large.await.unwrap_err();
    assert!(error.is_too_large() && error.is_unsent());
    Ok(())
}

#[peer_test]
fn a_call_that_is_first_polled_after_the_end_of_its_node_warns() {
    assert_warns("awaits_after_a_kill", &["before `kill`", ".begin().await?"]);
    assert_warns("never_awaits_before_a_kill", &["before `kill`"]);
    assert_warns("spawns_just_before_a_signal", &["before `signal`"]);
    assert_warns(
        "awaits_after_a_restart",
        &["never_ran::take", "before `restart`"],
    );
    assert_warns("awaits_all_after_a_stop", &["before `stop`"]);
}

#[peer_test(nodes = 2, strict)]
async fn a_call_to_a_node_that_is_down_says_whether_it_was_sent(nodes: Nodes) -> peer::Result {
    let in_flight = sent(nodes[0].call(pending::<()>, ()));
    nodes[0].kill().await?;
    let error = in_flight.await.unwrap_err();
    assert!(!error.is_unsent(), "{error}");
    says(error, &["had been sent"]);

    let error = nodes[0].call(|| 1, ()).await.unwrap_err();
    assert!(error.is_unsent(), "{error}");
    says(error, &["was not sent"]);

    // The other node has run the function.
    let error = nodes.call_all(|| 1, ()).await.unwrap_err();
    assert!(error.is_noconnection() && !error.is_unsent(), "{error}");
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_call_that_another_thread_overtakes_with_a_kill_is_ordinary(
    nodes: Nodes,
) -> peer::Result {
    let call = nodes[0].call(|| 1, ());
    let kill = nodes[0].kill();
    tokio::task::spawn_blocking(|| peer::block_on(kill)).await??;
    assert!(call.await.unwrap_err().is_noconnection());
    Ok(())
}

#[peer_test]
fn a_call_that_is_given_up_before_its_turn_warns() {
    let parts = ["had not begun", "wait_for_ever", "time limit inside"];
    assert_warns("times_out_behind_an_abandoned_call", &parts);
    assert_warns("is_dropped_behind_an_abandoned_call", &parts);
    assert_warns("agrees_behind_an_abandoned_call", &parts);
    assert_warns("agrees_behind_a_failed_agreement", &["had not begun"]);
    assert_warns(
        "is_dropped_behind_a_destructor",
        &["had not begun", "destructor"],
    );
}

#[peer_test]
fn a_wait_whose_event_an_abandoned_call_has_taken_warns() {
    assert_warns("swallows_a_datagram", &["may have taken"]);
    assert_warns("swallows_a_message", &["may have taken"]);
    assert_warns("an_agreement_swallows_a_message", &["may have taken"]);
}

#[peer_test(nodes = 1, strict)]
async fn time_outs_that_the_system_causes_are_ordinary(nodes: Nodes) -> peer::Result {
    let count = nodes[0].hold(0_u32, async |n| Ok(n)).await?;
    let wait_for_go = async |count: &mut u32, ()| {
        *count += mailbox::<u32>("go").recv_within(DEADLINE).await?;
        peer::ok(*count)
    };

    // The test reads the effect of each late call before the next one.
    for round in 1..=2 {
        let error = count
            .with((), wait_for_go)
            .timeout(SHORT)
            .await
            .unwrap_err();
        assert!(error.is_timeout());
        nodes[0].send("go", 1_u32);
        assert_eq!(count.with((), async |count, ()| *count).await?, round);
    }

    #[cfg(unix)] // Needs signals.
    {
        nodes[0].pause().await?;
        for _ in 0..2 {
            let read = count.with((), async |count, ()| *count);
            assert!(read.timeout(SHORT).await.unwrap_err().is_timeout());
        }
    }
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn calls_that_are_only_slower_than_their_limit_are_ordinary(nodes: Nodes) -> peer::Result {
    let done = mailbox("done");
    let wait_for_go = async |done: peer::Address<()>| {
        mailbox::<()>("go").recv_within(DEADLINE).await.unwrap();
        done.send(());
    };

    for _ in 0..3 {
        let call = nodes[0].call(wait_for_go, (done.address(),));
        assert!(call.timeout(SHORT).await.unwrap_err().is_timeout());
        nodes[0].send("go", ());
        done.recv_within(DEADLINE).await?;
    }
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_condition_may_give_up_calls_until_one_succeeds(nodes: Nodes) -> peer::Result {
    let is_open = nodes[0].hold(false, async |is_open| Ok(is_open)).await?;
    let pass = async |is_open: &mut bool, ()| {
        if !*is_open {
            *is_open = mailbox("open").recv_within(DEADLINE).await?;
        }
        peer::ok(true)
    };

    let mut attempts = 0;
    let attempt = || {
        attempts += 1;
        if attempts == 3 {
            nodes[0].send("open", true);
        }
        tokio::time::timeout(SHORT, is_open.with((), pass))
    };
    assert!(eventually(DEADLINE, attempt).await??);
    Ok(())
}

#[peer_test]
fn a_call_that_asks_nobody_or_nothing_warns() {
    assert_warns("calls_nobody", &["`call_all`", "called nobody"]);
    assert_warns("holds_nowhere", &["`hold_some`", "called nobody"]);
    assert_warns("tries_no_object", &["`try_with_all`", "called nobody"]);
    assert_warns("nobody_agrees", &["`agree`", "called nobody"]);
    assert_warns("agrees_on_nothing", &["returns nothing"]);
}

#[peer_test(nodes = 2, strict)]
async fn nodes_can_agree_that_a_check_succeeds(nodes: Nodes) -> peer::Result {
    Ok(nodes.agree(DEADLINE, || peer::ok(()), ()).await?)
}
