//! `eventually` retries a condition, and reports the last result when it times out.

use std::cell::Cell;
use std::future::pending;

use peer::prelude::*;
use support::{DEADLINE, run, says, under_libtest};

/// A time-out for tests that wait until it expires.
const SHORT: Duration = Duration::from_millis(30);

/// A request that holds `BYTES` on the stack while it waits.
async fn request_with_buffer<const BYTES: usize>() -> bool {
    let buffer = [0_u8; BYTES];
    tokio::task::yield_now().await;
    std::hint::black_box(&buffer).len() == BYTES
}

#[peer_test]
fn a_wait_does_not_grow_with_its_attempts_or_its_closure() {
    let small = eventually(DEADLINE, request_with_buffer::<1>);
    let large = eventually(DEADLINE, request_with_buffer::<8192>);
    let nested = eventually(DEADLINE, || {
        eventually(DEADLINE, request_with_buffer::<8192>)
    });
    let buffer = [0_u8; 8192];
    let capturing = eventually(DEADLINE, move || async move { buffer[0] == 0 });

    let small_size = size_of_val(&small);
    assert_eq!(size_of_val(&large), small_size);
    assert_eq!(size_of_val(&nested), small_size);
    assert_eq!(size_of_val(&capturing), small_size);
}

#[peer_test]
fn nested_waits_around_a_large_buffer_fit_the_stack() {
    run(&mut under_libtest!("nests_three_waits")).passed();
}

#[peer_test]
async fn a_wait_repeats_until_true_some_or_ok() -> peer::Result {
    let attempts = Cell::new(0);
    let next_attempt = || {
        attempts.set(attempts.get() + 1);
        attempts.get()
    };

    eventually(DEADLINE, async || next_attempt() == 3).await?;

    let until_some = eventually(DEADLINE, async || (next_attempt() == 6).then_some("six"));
    assert_eq!(until_some.await?, "six");

    let until_ok = eventually(DEADLINE, async || match next_attempt() {
        9 => Ok("nine"),
        other => Err(other.to_string()),
    });
    assert_eq!(until_ok.await?, "nine");
    assert_eq!(attempts.get(), 9);
    Ok(())
}

#[peer_test]
async fn a_time_out_reports_the_last_value_and_the_caller() {
    let attempts = Cell::new(0);
    // Enough time for three attempts, even on a busy machine.
    let wait = eventually(SHORT * 50, async || {
        attempts.set(attempts.get() + 1);
        Err::<(), _>(format!("{} of 3 replicas", attempts.get().min(2)))
    });
    let error = wait.await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    assert!(attempts.get() > 2, "{error}");
    let last_attempt = format!("the last of {} attempts: 2 of 3 replicas", attempts.get());
    says(&error, &["no success within 1.5s", &last_attempt]);
    says(&error, &["`eventually` at tests/it/calls/eventually.rs:"]);

    let error = eventually(SHORT, async || false).await.unwrap_err();
    says(&error, &["it returned `false`"]);

    let error = eventually(SHORT, async || None::<u8>).await.unwrap_err();
    says(&error, &["it returned `None`"]);
}

#[peer_test]
async fn an_attempt_that_hangs_is_abandoned() {
    let error = eventually(SHORT, pending::<bool>).await.unwrap_err();
    assert!(error.is_timeout(), "{error}");
    says(&error, &["the only attempt: it did not finish"]);
}

#[peer_test]
async fn a_wait_can_block_the_thread_of_a_runtime() -> peer::Result {
    let mut attempts = 0;
    let is_third_attempt = || {
        attempts += 1;
        std::future::ready(attempts == 3)
    };
    Ok(peer::block_on(eventually(
        peer::UNLIMITED,
        is_third_attempt,
    ))?)
}
