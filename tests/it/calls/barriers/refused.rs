//! A participant that cannot arrive gets an error at once. The others are not affected.

use std::pin::pin;

use peer::prelude::*;
use support::{SHORT, says};

use super::participants::{Among, NodeWait};

#[peer_test(nodes = 1)]
async fn a_participant_counts_once(nodes: Nodes) -> peer::Result {
    let first = NodeWait::arrive(&nodes[0], "loaded", Among::All).await?;
    let second = NodeWait::spawn(&nodes[0], "loaded", Among::All);
    let error = second.error().await?;
    assert!(error.is_barrier, "{error:?}");
    assert!(!error.is_timeout, "{error:?}");
    says(
        &error.text,
        &[
            "barrier `loaded` failed: this participant is already waiting at this barrier, and \
             counts only once",
            "`.parties(n)`",
        ],
    );

    assert!(!first.is_finished());
    peer::barrier("loaded").await?;
    first.passed().await
}

#[peer_test]
async fn a_barrier_without_participants_is_refused() -> peer::Result {
    let error = peer::barrier("loaded").await.unwrap_err();
    assert!(error.is_barrier(), "{error}");
    says(
        error,
        &[
            "no other participant exists: this scope has no running node",
            "`Peer::barrier`",
        ],
    );

    let node = ct_peer!().await?;
    node.stop().await?;
    let error = peer::barrier("loaded").await.unwrap_err();
    says(error, &["no other participant exists"]);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_test_takes_no_part_among_nodes(nodes: Nodes) -> peer::Result {
    for barrier in [
        peer::barrier("loaded").among_nodes(),
        nodes[0].barrier("loaded").among_nodes(),
    ] {
        let error = barrier.await.unwrap_err();
        assert!(error.is_barrier(), "{error}");
        says(
            error,
            &[
                "the origin takes no part in a barrier among nodes",
                "`.parties(n)`",
            ],
        );
    }
    Ok(())
}

#[peer_test(nodes = 1)]
async fn names_and_numbers_are_checked(_nodes: Nodes) -> peer::Result {
    for (barrier, message) in [
        (
            peer::barrier(""),
            "barrier `` failed: a barrier needs a name",
        ),
        (
            peer::barrier(&"\u{20ac}".repeat(86)),
            "the name of a barrier must not exceed 256 bytes",
        ),
        (
            peer::barrier("loaded").parties(0),
            "barrier `loaded` failed: `.parties(0)`: no participant would ever arrive",
        ),
    ] {
        let error = barrier.await.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        assert!(!error.is_barrier(), "{error}");
        says(error, &[message]);
    }

    // The longest name and the largest number are accepted.
    peer::barrier(&"x".repeat(256)).parties(1).await?;
    let barrier = peer::barrier("loaded").parties(usize::MAX).timeout(SHORT);
    let error = barrier.await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    says(error, &["4294967294 of 4294967295 parties"]);
    Ok(())
}

#[peer_test]
async fn a_thread_can_enter_the_scope_of_a_barrier() {
    let scope = peer::scope().unwrap();
    let thread = std::thread::spawn(move || {
        let _entered = scope.enter();
        peer::barrier("loaded").parties(1).wait()
    });
    thread.join().unwrap().unwrap();
}

#[peer_test(nodes = 1)]
async fn a_passed_barrier_cannot_be_polled_again(_nodes: Nodes) -> peer::Result {
    let mut barrier = pin!(peer::barrier("loaded").parties(1));
    barrier.as_mut().await?;
    says(
        barrier.as_mut().await.unwrap_err(),
        &["it was polled after completion"],
    );
    Ok(())
}
