//! `eventually` retries a condition, and reports the last result when it times out.

use std::cell::Cell;
use std::future::pending;

use peer::prelude::*;
use support::{DEADLINE, says};

/// A time-out for tests that wait until it expires.
const SHORT: Duration = Duration::from_millis(30);

/// A request that holds `BYTES` on the stack while it waits.
async fn request_with_buffer<const BYTES: usize>() -> bool {
    let buffer = [0_u8; BYTES];
    tokio::task::yield_now().await;
    std::hint::black_box(&buffer).len() == BYTES
}

#[test]
fn a_wait_does_not_grow_with_its_attempts_or_its_closure() {
    let small = peer::eventually(DEADLINE, request_with_buffer::<1>);
    let large = peer::eventually(DEADLINE, request_with_buffer::<8192>);
    let nested = peer::eventually(DEADLINE, || {
        peer::eventually(DEADLINE, request_with_buffer::<8192>)
    });
    let buffer = [0_u8; 8192];
    let capturing = peer::eventually(DEADLINE, move || async move { buffer[0] == 0 });

    let sizes = [
        size_of_val(&large),
        size_of_val(&nested),
        size_of_val(&capturing),
    ];
    assert_eq!(sizes, [size_of_val(&small); 3]);
}

#[tokio::test]
async fn nested_waits_around_a_large_buffer_fit_the_stack() -> peer::Result {
    let inner = || peer::eventually(DEADLINE, request_with_buffer::<65536>);
    peer::eventually(DEADLINE, || peer::eventually(DEADLINE, inner)).await?;
    Ok(())
}

#[peer_test]
async fn looks_until_it_finds_something() -> peer::Result {
    let looks = Cell::new(0);
    let look = || {
        looks.set(looks.get() + 1);
        looks.get()
    };
    peer::eventually(DEADLINE, async || look() == 3).await?;
    assert_eq!(
        peer::eventually(DEADLINE, async || (look() == 6).then_some("six")).await?,
        "six"
    );
    let found = peer::eventually(DEADLINE, async || match look() {
        9 => Ok("nine"),
        other => Err(other.to_string()),
    });
    assert_eq!(found.await?, "nine");
    assert_eq!(looks.get(), 9);
    Ok(())
}

#[peer_test]
async fn a_time_out_reports_the_last_value_and_the_caller() {
    let looks = Cell::new(0);
    // Enough time for three attempts, even on a busy machine.
    let error = peer::eventually(SHORT * 50, async || {
        looks.set(looks.get() + 1);
        Err::<(), _>(format!("{} of 3 replicas", looks.get().min(2)))
    });
    let error = error.await.unwrap_err();
    assert!(error.is_timeout() && looks.get() > 2, "{error}");
    says(
        &error,
        &[
            "no success within 1.5s",
            &format!("the last of {} attempts: 2 of 3 replicas", looks.get()),
        ],
    );
    says(&error, &["`eventually` at tests/it/eventually.rs:"]);
    let error = peer::eventually(SHORT, async || false).await.unwrap_err();
    says(&error, &["it returned `false`"]);
    let error = peer::eventually(SHORT, async || None::<u8>)
        .await
        .unwrap_err();
    says(&error, &["it returned `None`"]);
}

#[peer_test]
async fn an_attempt_that_hangs_is_abandoned() {
    let error = peer::eventually(SHORT, pending::<bool>).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    says(&error, &["the only attempt: it did not finish"]);
}

#[peer_test]
async fn it_can_block_the_thread_of_a_runtime() -> peer::Result {
    let mut looks = 0;
    let third = || {
        looks += 1;
        std::future::ready(looks == 3)
    };
    Ok(peer::block_on(eventually(peer::UNLIMITED, third))?)
}
