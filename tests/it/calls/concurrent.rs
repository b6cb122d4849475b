//! Concurrent calls on one object: `Remote::with_ref`.

use std::cell::{Cell, RefCell};
use std::future::pending;

use peer::prelude::*;
use support::{DEADLINE, SHORT, run, says, under_libtest};
use tokio::sync::{Barrier, Mutex, Notify, mpsc};

/// An object whose lock a call can keep.
type Lock = Mutex<()>;

async fn keep_lock(lock: &Lock, (): ()) {
    let _guard = lock.lock().await;
    pending().await
}

async fn is_free(lock: &Lock, (): ()) -> bool {
    lock.try_lock().is_ok()
}

#[peer_test(nodes = 1, strict)]
async fn calls_run_at_once(nodes: Nodes) -> peer::Result {
    let barrier = nodes[0].hold(3, async |n| Ok(Barrier::new(n))).await?;
    let arrive = || barrier.with_ref((), async |barrier, ()| barrier.wait().await.is_leader());

    let leaders = <[bool; 3]>::from(tokio::try_join!(arrive(), arrive(), arrive())?);
    assert_eq!(leaders.iter().filter(|is_leader| **is_leader).count(), 1);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn an_exclusive_call_takes_its_turn_among_concurrent_ones(nodes: Nodes) -> peer::Result {
    let log = nodes[0]
        .hold((), async |()| Ok(RefCell::new(Vec::new())))
        .await?;
    let slow = log.with_ref((), async |log, ()| {
        mailbox::<()>("go").recv_within(DEADLINE).await.unwrap();
        log.borrow_mut().push(1);
    });
    let exclusive = log.with((), async |log, ()| log.get_mut().push(2));
    let last = log.with_ref((), async |log, ()| log.borrow().clone());
    let end_slow = async {
        nodes[0].send("go", ());
        Ok(())
    };

    let ((), (), seen, ()) = tokio::try_join!(slow, exclusive, last, end_slow)?;
    assert_eq!(seen, [1, 2]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_time_out_cancels_the_call(nodes: Nodes) -> peer::Result {
    let lock = nodes[0].hold((), async |()| Ok(Lock::default())).await?;

    let kept = lock.with_ref((), keep_lock).timeout(SHORT).await;
    let error = kept.unwrap_err();
    assert!(error.is_timeout());
    says(error, &["cancelled", "can hide a deadlock"]);

    assert!(lock.with_ref((), is_free).await?);
    Ok(lock.release().await?)
}

#[peer_test(nodes = 1, strict)]
async fn a_drop_cancels_the_call_before_the_next_one_begins(nodes: Nodes) -> peer::Result {
    let lock = nodes[0].hold((), async |()| Ok(Lock::default())).await?;

    for _ in 0..200 {
        let mut keeping = lock.with_ref((), keep_lock);
        tokio::select! {
            biased;
            kept = &mut keeping => panic!("{kept:?}"),
            was_free = lock.with_ref((), is_free) => assert!(!was_free?),
        }
        drop(keeping);
        assert!(lock.with_ref((), is_free).await?);
    }
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_cancelled_wait_takes_no_message(nodes: Nodes) -> peer::Result {
    let make = async |()| {
        let (sender, receiver) = mpsc::unbounded_channel();
        Ok((sender, Mutex::new(receiver)))
    };
    let channel = nodes[0].hold((), make).await?;
    let receive = || channel.with_ref((), async |(_, rx), ()| rx.lock().await.recv().await);

    assert!(tokio::time::timeout(SHORT, receive()).await.is_err());
    let send = channel.with_ref(7_u8, async |(tx, _), n| tx.send(n).unwrap());
    send.await?;
    assert_eq!(receive().await?, Some(7));
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_call_that_is_given_up_before_its_turn_never_runs(nodes: Nodes) -> peer::Result {
    let calls = nodes[0].hold((), async |()| Ok(Cell::new(0))).await?;
    let busy = calls.with((), async |_, ()| {
        mailbox::<()>("go").recv_within(DEADLINE).await.unwrap();
    });
    let busy = busy.begin().await?;

    let count = calls.with_ref((), async |calls, ()| calls.set(calls.get() + 1));
    assert!(tokio::time::timeout(SHORT, count).await.is_err());
    nodes[0].send("go", ());
    busy.await?;

    assert_eq!(calls.with((), async |calls, ()| calls.get()).await?, 0);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_begun_call_that_is_never_awaited_runs_on(nodes: Nodes) -> peer::Result {
    let make = async |()| Ok([Notify::new(), Notify::new()]);
    let events = nodes[0].hold((), make).await?;
    let answer = events.with_ref((), async |[ping, pong], ()| {
        ping.notified().await;
        pong.notify_one();
    });
    drop(answer.begin().await?);

    let ask = events.with_ref((), async |[ping, pong], ()| {
        ping.notify_one();
        pong.notified().await;
    });
    Ok(ask.await?)
}

#[peer_test(nodes = 1, strict)]
async fn a_panic_fails_only_its_own_call(nodes: Nodes) -> peer::Result {
    let divisor = nodes[0].hold((), async |()| Ok(8_u32)).await?;
    let divide = |n: u32| divisor.with_ref(n, async |divisor, n| divisor / n);

    let (by_zero, by_two) = tokio::join!(divide(0), divide(2));
    assert!(by_zero.unwrap_err().is_panic());
    assert_eq!(by_two?, 4);
    Ok(())
}

#[cfg(unix)] // Needs stacks.
#[peer_test]
fn a_report_says_where_a_cancelled_call_has_waited() {
    let text = run(&mut under_libtest!("times_out")).failed().text();
    let waiting = text.lines().find_map(|line| line.split_once("waits at: "));
    let (_, location) = waiting.unwrap_or_else(|| panic!("no location in:\n{text}"));
    support::runs::assert_has_line(&text, &["closure at", location, "which cancels it"]);
}

#[cfg(unix)] // Needs stacks.
#[peer_test]
fn the_timetrap_shows_a_call_that_is_not_cancelled() {
    let ran = run(&mut under_libtest!("hangs_until_timetrap")).failed();
    let text = ran.text();
    let waiting = text.lines().find_map(|line| line.split_once("waits at: "));
    let (_, location) = waiting.unwrap_or_else(|| panic!("no location in:\n{text}"));

    support::runs::assert_has_line(&text, &["closure at", location]);
    assert!(!text.contains("which cancels it"), "{text}");
}
