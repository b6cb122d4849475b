//! `Ready::Check`: a closure that says when a program is ready.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Poll, Waker};

use super::ready::{becomes_ready, text, times_out};
use super::*;

fn idle(ready: Ready) -> StartOptions {
    shell("exec sleep 1000", []).ready(ready)
}

#[peer_test]
async fn a_closure_decides_at_each_start_and_restart() -> peer::Result {
    let folder = Folder::new();
    let (file, fifo) = (folder.path("ready"), folder.fifo("fifo"));
    let options = shell(
        r#"read -r line < "$1"; : > "$2"; exec sleep 1000"#,
        [text(&fifo), text(&file)],
    );
    let found = file.clone();
    let options = options.ready(Ready::Check(async move || std::fs::metadata(&found)));
    let peer = becomes_ready(options, || release(&fifo)).await?;
    let error = peer.restart().await.unwrap_err();
    assert!(error.is_bad_option(), "{error}");
    says(&error, &["`ready: Check(", "tests/it/program/check.rs:"]);
    std::fs::remove_file(&file)?;
    let fifo = folder.fifo("fifo");
    peer.restart().await?;
    assert_eq!(peer.state(), PeerState::Booting);
    release(&fifo);
    until("the start", async || peer.state() == PeerState::Running).await;
    assert!(file.exists());
    Ok(())
}

/// Only these words tell that a time-out did not use the result of the last call.
const STILL_RUNNING: &str = "a call of the closure had not returned after";

#[peer_test]
async fn a_time_out_reports_the_last_error() {
    let ready = Ready::Check(|| async { Err::<(), _>("2 of 3 members") });
    times_out(
        idle(ready),
        &[
            "success of the closure at tests/it/program/check.rs:",
            "2 of 3 members",
        ],
    )
    .await;
    times_out(
        idle(Ready::Check(std::future::pending::<bool>)),
        &[STILL_RUNNING],
    )
    .await;
}

#[peer_test]
async fn a_panic_fails_the_start_at_once() -> peer::Result {
    for at in [0, 1] {
        let calls = AtomicUsize::new(0);
        let ready = Ready::Check(async move || {
            calls.fetch_add(1, Ordering::Relaxed) == at && panic!("no leader")
        });
        let error = refused(peer::start_link(patient(idle(ready)))).await;
        assert_eq!(
            (error.is_bad_option(), error.is_boot_failed()),
            (at == 0, at == 1),
            "{error}"
        );
        says(
            &error,
            &["check.rs:", "panicked: no leader", "return `false`"],
        );
    }
    goes_on(&ct_peer!().await?).await;
    Ok(())
}

#[peer_test]
async fn a_closure_that_blocks_delays_neither_other_peers_nor_a_stop() -> peer::Result {
    let (_unblock, blocked) = mpsc::channel::<()>();
    let (blocked, calls) = (Mutex::new(blocked), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&calls);
    let ready = Ready::Check(async move || {
        counted.fetch_add(1, Ordering::Relaxed) > 0 && blocked.lock().unwrap().recv().is_ok()
    });
    let peer = peer::start_link(idle(ready).wait_boot(WaitBoot::No)).await?;
    until("a blocked call", async || calls.load(Ordering::Relaxed) > 1).await;
    goes_on(&ct_peer!().await?).await;
    Ok(soon("the stop", peer.stop()).await?)
}

#[peer_test]
async fn a_call_that_hangs_is_cancelled_and_repeated() -> peer::Result {
    let (calls, turn) = (AtomicUsize::new(0), tokio::sync::Mutex::new(()));
    let ready = Ready::Check(async move || {
        let _turn = turn.lock().await;
        match calls.fetch_add(1, Ordering::Relaxed) {
            1 => std::future::pending().await,
            call => call > 1,
        }
    });
    soon("the start", peer::start_link(patient(idle(ready)))).await?;
    Ok(())
}

#[peer_test]
async fn what_a_closure_finds_after_the_kill_does_not_count() -> peer::Result {
    for panics in [false, true] {
        let folder = Folder::new();
        let (file, fifo) = (folder.path("started"), folder.fifo("fifo"));
        let options = shell(
            r#"exec 3<> "$1"; : > "$2"; exec sleep 1000"#,
            [text(&fifo), text(&file)],
        );
        let ready = Ready::Check(async move || {
            // The read ends when the program has been killed.
            std::fs::remove_file(&file).is_ok()
                && std::fs::read(&fifo).is_ok()
                && (!panics || panic!("it is gone"))
        });
        times_out(options.ready(ready), &[STILL_RUNNING]).await;
    }
    Ok(())
}

#[test]
fn a_closure_has_tokio_although_the_caller_has_no_runtime() {
    let has_failed = AtomicBool::new(false);
    let ready = Ready::CheckIp(async move |ip| {
        let listener = tokio::net::TcpListener::bind((ip, 0)).await?;
        tokio::spawn(tokio::net::TcpStream::connect(listener.local_addr()?));
        tokio::time::timeout(DEADLINE, listener.accept()).await??;
        if has_failed.swap(true, Ordering::Relaxed) {
            Ok(())
        } else {
            Err(std::io::Error::other("not yet"))
        }
    });
    let mut life = std::pin::pin!(async { peer::start(idle(ready)).await?.stop().await });
    loop {
        match life.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(lived) => break lived.unwrap(),
            Poll::Pending => std::thread::yield_now(),
        }
    }
}

#[peer_test]
async fn the_io_thread_does_not_drop_what_a_closure_has_captured() {
    struct Captured(mpsc::Sender<Option<String>>);
    impl Drop for Captured {
        fn drop(&mut self) {
            self.0
                .send(std::thread::current().name().map(str::to_owned))
                .unwrap();
        }
    }
    let (sender, dropped) = mpsc::channel();
    let captured = Captured(sender);
    let ready = Ready::Check(async move || size_of_val(&captured) > 0);
    assert!(refused(peer::start(idle(ready))).await.is_bad_option());
    assert_ne!(
        dropped.recv_timeout(DEADLINE).unwrap().as_deref(),
        Some("peer-control")
    );
}

#[test]
fn a_condition_with_a_closure_equals_its_clones() {
    fn unwind_safe<T: std::panic::UnwindSafe + std::panic::RefUnwindSafe>(value: T) -> T {
        value
    }
    let [one, other] = [(); 2].map(|()| unwind_safe(Ready::Check(async || true)));
    assert_eq!(one, one.clone());
    assert_ne!(one, other);
}
