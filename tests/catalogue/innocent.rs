//! Nodes that look suspicious, in tests that fail for another reason. No report may accuse them.
//!
//! The ranking accuses more after a time-out than after an assertion, so only one test fails with
//! the latter.

use std::panic::catch_unwind;
use std::sync::{Condvar, Mutex};
use std::thread;
use std::time::Duration;

use peer::prelude::*;

/// Panics, and goes on.
#[remote]
fn catch() {
    catch_unwind(|| panic!("the row is locked")).unwrap_err();
}

#[remote]
fn catch_in_a_thread() {
    let (caught, wait) = std::sync::mpsc::channel();
    thread::spawn(move || {
        catch_unwind(|| panic!("the row is locked")).unwrap_err();
        caught.send(()).unwrap();
        thread::park();
    });
    wait.recv().unwrap();
}

#[remote]
async fn catch_in_a_task() {
    let task = tokio::spawn(async { catch_unwind(|| panic!("the row is locked")).unwrap_err() });
    drop(task.await.unwrap());
}

#[remote]
fn panic_at_once() {
    panic!("the row is locked");
}

#[remote]
fn refuse() -> Result<(), String> {
    Err("not the leader".to_owned())
}

#[remote]
fn halt() {
    peer::node::halt(3);
}

/// Logs what others would print.
#[remote]
fn log_errors() {
    println!("ERROR replica 2 panicked, 3 retries left");
    eprintln!("fatal: the leader was killed by signal 9");
}

/// Has threads that wait, as a server does: for work, and for a lock that another thread holds for
/// a moment.
#[remote]
fn serve() {
    static QUEUE: Mutex<Vec<u64>> = Mutex::new(Vec::new());
    static FILLED: Condvar = Condvar::new();
    for _ in 0..3 {
        thread::spawn(|| drop(FILLED.wait_while(QUEUE.lock().unwrap(), |queue| queue.is_empty())));
    }
}

#[remote]
#[expect(clippy::disallowed_methods, reason = "a slow function")]
fn work_for(milliseconds: u64) {
    // busy: a slow function
    thread::sleep(Duration::from_millis(milliseconds));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    Catch,
    CatchInAThread,
    CatchInATask,
    Panic,
    Refuse,
    Halt,
    Log,
    Serve,
    Work,
    Kill,
    Stop,
    Restart,
    Signal,
    Pause,
    Tool,
}

async fn act(node: &Peer, act: Act) -> peer::Result {
    match act {
        Act::Catch => node.call(catch, ()).await?,
        Act::CatchInAThread => node.call(catch_in_a_thread, ()).await?,
        Act::CatchInATask => node.call(catch_in_a_task, ()).await?,
        Act::Panic => assert!(node.call(panic_at_once, ()).await.is_err()),
        Act::Refuse => assert!(node.call(refuse, ()).await?.is_err()),
        Act::Halt => assert!(node.call(halt, ()).await.is_err()),
        Act::Log => node.call(log_errors, ()).await?,
        Act::Serve => {
            node.call(serve, ()).await?;
            crate::waits::at_rest(node).await?;
        }
        Act::Work => node.call(work_for, (300,)).await?,
        Act::Kill => node.kill().await?,
        Act::Stop => node.stop().await?,
        Act::Restart => node.restart().await?,
        Act::Signal => {
            node.signal(Signal::Term)?;
            node.gone().await;
        }
        Act::Pause => {
            node.pause().await?;
            node.resume().await?;
        }
        Act::Tool => {
            let tool =
                ct_peer!({ program: ("sh", ["-c", "echo no such table >&2; exit 1"]) }).await?;
            tool.gone().await;
            assert_eq!(tool.exit_status().and_then(|status| status.code()), Some(1));
        }
    }
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panics_before_an_assertion(nodes: Nodes) -> peer::Result {
    for each in [
        Act::Catch,
        Act::CatchInAThread,
        Act::CatchInATask,
        Act::Panic,
    ] {
        act(&nodes[1], each).await?;
    }
    assert_eq!(nodes.len(), 3, "a row is missing");
    Ok(())
}

macro_rules! innocent {
    ($($name:ident: $act:ident;)*) => {$(
        #[peer_test(nodes = 2)]
        #[ignore = "run by score.rs"]
        async fn $name(nodes: Nodes) -> peer::Result {
            act(&nodes[1], Act::$act).await?;
            crate::waits::time_out().await
        }
    )*

    /// The names of these tests.
    pub(crate) const INNOCENT: &[&str] = &["panics_before_an_assertion", $(stringify!($name)),*];
    };
}

innocent! {
    catches: Catch;
    catches_in_a_thread: CatchInAThread;
    catches_in_a_task: CatchInATask;
    panics: Panic;
    refuses: Refuse;
    halts: Halt;
    logs_errors: Log;
    serves: Serve;
    works_slowly: Work;
    is_killed: Kill;
    is_stopped: Stop;
    is_restarted: Restart;
    is_signalled: Signal;
    is_paused: Pause;
    runs_a_tool: Tool;
}
