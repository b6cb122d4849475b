//! Nothing survives a scope, whether its test passes, fails, panics, times out, loses a linked
//! peer, or aborts.

use std::process::Command;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, JoinHandle, Thread};

use peer::prelude::*;
use support::*;

/// The number of processes that a subject with `start_all` has: three for each connection, and one
/// more.
const HOLDERS: usize = 2 * 3 + 1;

/// The time for which a test watches a process that must have ended already, or must not end.
const MOMENT: Duration = Duration::from_millis(1);

/// A command that runs a subject, and then `the_next_test` in the same process.
fn with_next_test(subject: &str) -> Command {
    let mut command = under_libtest!(subject);
    command.arg(test_name(module_path!(), "the_next_test"));
    command
}

fn run_in_background(mut subject: Command, lifeline: &Lifeline) -> JoinHandle<Ran> {
    subject.env("PEER_TEST_PORT", lifeline.port().to_string());
    thread::spawn(move || run(&mut subject))
}

#[track_caller]
fn wait_for_end(running: JoinHandle<Ran>) -> Ran {
    within("the end of the subject", move || running.join()).unwrap()
}

#[peer_test]
fn nothing_survives_a_scope() {
    for (subject, code) in [
        ("scope_passes", 0),
        ("scope_fails", 101),
        ("scope_panics", 101),
        ("scope_times_out", 101),
        ("scope_loses_a_peer", 101),
    ] {
        let lifeline = Lifeline::new();
        let running = run_in_background(with_next_test(subject), &lifeline);
        let holders: Vec<Held> = (0..HOLDERS).map(|_| lifeline.held()).collect();

        // The test has ended, but its process has not.
        let next_test = lifeline.held();
        for mut holder in holders {
            let pid = holder.pid;
            assert!(!holder.is_held(MOMENT), "{subject} has left {pid}");
        }

        drop(next_test);
        let ran = wait_for_end(running);
        assert_eq!(ran.code, Some(code), "{subject}: {}", ran.text());
        ran.says(&["running 2 tests", "the_next_test ... ok"]);
    }
}

#[peer_test]
fn nothing_survives_an_origin_that_aborts() {
    let lifeline = Lifeline::new();
    let running = run_in_background(under_libtest!("origin_aborts"), &lifeline);
    let holders: Vec<Held> = (0..HOLDERS).map(|_| lifeline.held()).collect();

    for holder in holders {
        holder.ended();
    }
    let ran = wait_for_end(running);
    assert_ne!(ran.code, Some(0), "{}", ran.text());
}

#[peer_test]
fn an_unlinked_peer_ends_with_its_origin() {
    let lifeline = Lifeline::new();
    let running = run_in_background(with_next_test("starts_an_unlinked_peer"), &lifeline);
    let mut unlinked = lifeline.held();
    let next_test = lifeline.held();
    assert!(unlinked.is_held(MOMENT), "it ended with its test");

    drop(next_test);
    unlinked.ended();
    wait_for_end(running).passed();
}

#[remote]
fn halt_with(status: i32) {
    peer::node::halt(status);
}

#[peer_test]
async fn only_a_linked_peer_that_goes_down_by_itself_takes_its_test_down() -> peer::Result {
    for connection in CONNECTIONS {
        let options = StartOptions::new()
            .peer_down(PeerDown::Crash)
            .connection(connection);
        let stopped = ct_peer!(options.clone()).await?;
        stopped.stop().await?;

        let unlinked = peer::start(options.clone()).await?;
        unlinked.cast(halt_with, (5,));
        assert_eq!(unlinked.gone().await, Reason::Exited(5));

        // The end of the test stops this peer, which is no crash.
        let linked = ct_peer!(options).await?;
        assert_eq!(linked.state(), PeerState::Running);
    }
    Ok(())
}

#[peer_test]
async fn a_thread_of_the_test_links_what_it_starts() -> peer::Result {
    let start = || block_without_tokio(peer::start_link(StartOptions::new().own_dir(true)));
    let peer = thread::spawn(start).join().unwrap()?;

    let belongs_to_test = peer.priv_dir()?.starts_with(priv_dir()?);
    assert_eq!(belongs_to_test, FOLLOWS_THREADS);
    Ok(peer.stop().await?)
}

/// Runs a future on this thread. The futures of `peer` need no runtime of their caller.
fn block_without_tokio<F: Future>(future: F) -> F::Output {
    struct Unpark(Thread);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = std::pin::pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(value) => return value,
            Poll::Pending => thread::park(),
        }
    }
}
