//! Which evidence heads a report if there is much of it, or little.

use peer::prelude::*;

use crate::clients::{IMPATIENT, PATIENT, Server};
use crate::report::{Report, case};

/// Starts servers of which one has survived a panic some time ago.
async fn after_panic(bug: &str) -> peer::Result<u16> {
    let port = Server::Store.start(bug).await?;
    Server::Store.request(port, "metrics", PATIENT).await?;
    servers::work(1500).await;
    Ok(port)
}

/// Fails without a word about the time-out.
async fn hides_error(server: Server, bug: &str, operation: &str) -> peer::Result {
    assert!(server.request(server.start(bug).await?, operation, IMPATIENT).await.is_ok());
    Ok(())
}

case!(an_old_panic_is_a_proof, async { after_panic("").await.and(Err("a wrong value".into())) }, |report: Report| {
    assert!(report.proof().contains("no metrics"));
    report.says("s later, peer test");
});

case!(
    a_request_is_followed_behind_an_old_panic,
    async { Server::Store.request(after_panic("lost_reply").await?, "sync", IMPATIENT).await },
    |report: Report| {
        assert!(report.proof().contains("no metrics") && report.proof().contains("s before the failure)"));
        assert!(Report::has_line(report.first_block().split_once("a request to").unwrap().1, "lost_reply"));
    }
);

case!(a_deadlock_heads_any_failure, hides_error(Server::Queue, "read_then_write", "reload"), |report: Report| {
    report.blames("has a deadlock", "read_then_write");
});

case!(a_client_that_left_shows_the_wait, hides_error(Server::Shop, "busy_loop", "pages"), |report: Report| {
    report.blames("spins", "busy_loop");
});

// A slow request that was answered would look the same.
case!(an_ended_request_is_a_note, hides_error(Server::Shop, "forgotten_notify", "reserve"), |report: Report| {
    assert_eq!(report.first_block(), "");
    report.says("perhaps unrelated: a request to");
});

#[remote]
async fn await_a_row() {
    tokio::sync::Notify::new().notified().await; // <- await_a_row
}

static COPIES: tokio::sync::Mutex<u64> = tokio::sync::Mutex::const_new(0);

/// Stores a copy for whoever connects to the port that it returns.
#[remote]
async fn store_copies() -> peer::Result<u16> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await?;
        *COPIES.lock().await += 1; // <- stores_a_copy
        tokio::io::AsyncWriteExt::write_u8(&mut client, 0).await
    });
    Ok(port)
}

#[remote]
async fn send_copy(port: u16) -> peer::Result<u8> {
    let _copies = COPIES.lock().await;
    peer::barrier("locked").parties(2).await?;
    let mut other = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
    Ok(tokio::io::AsyncReadExt::read_u8(&mut other).await?) // <- sends_a_copy
}

async fn copies_in_both_directions() -> peer::Result {
    let [first, second, _idle] = [ct_peer!().await?, ct_peer!().await?, ct_peer!().await?];
    let ports = [first.call(store_copies, ()).await?, second.call(store_copies, ()).await?];
    let other = first.call(send_copy, (ports[1],)).timeout(PATIENT);
    tokio::try_join!(second.call(send_copy, (ports[0],)).timeout(IMPATIENT), other)?;
    Ok(())
}

case!(remote_functions_are_members_of_a_deadlock, copies_in_both_directions(), |report: Report| {
    report.blames("has a deadlock with", "stores_a_copy");
    report.blames("has a deadlock with", "sends_a_copy");
});

async fn call_beside_a_pool() -> peer::Result {
    let port = peer::free_port()?;
    ct_peer!({ program: env!("CARGO_BIN_EXE_shop"), args: [port], ready: Ready::Tcp(port) }).await?;
    Ok(ct_peer!().await?.call(await_a_row, ()).timeout(IMPATIENT).await?)
}

case!(an_idle_pool_is_no_cause, call_beside_a_pool(), |report: Report| {
    report.blames("still runs", "await_a_row");
    assert!(!report.first_block().contains("candidates"));
});

/// Debug information is read from a mapping of the executable.
#[peer_test]
async fn a_passing_test_does_not_map_its_server() -> peer::Result {
    let port = Server::Store.start("").await?;
    Server::Store.request(port, "sync", PATIENT).await?;
    assert!(!std::fs::read_to_string("/proc/self/maps")?.contains(env!("CARGO_BIN_EXE_store")));
    Ok(())
}

#[remote]
async fn lock_twice_in_a_task() {
    static ROWS: tokio::sync::Mutex<u64> = tokio::sync::Mutex::const_new(0);
    tokio::spawn(async {
        let rows = ROWS.lock().await;
        *ROWS.lock().await += *rows; // <- lock_twice_in_a_task
    });
}

mod a_timetrap_shows_the_tasks_of_a_node {
    use super::*;

    #[peer_test(nodes = 2, timetrap = "2s")]
    #[ignore = "fails; run by `holds`"]
    async fn run(nodes: Nodes) -> peer::Result {
        nodes[1].call(lock_twice_in_a_task, ()).await?;
        std::future::pending().await
    }

    #[test]
    fn holds() {
        Report::of(module_path!()).blames("has a deadlock", "lock_twice_in_a_task");
    }
}

#[remote]
async fn poll_in_a_task() {
    tokio::spawn(async {
        loop {
            std::thread::park_timeout(Duration::from_millis(10)); // <- poll_in_a_task
        }
    });
}

async fn time_out_beside_a_loop() -> peer::Result {
    ct_peer!().await?;
    ct_peer!().await?.cast(poll_in_a_task, ());
    Ok(tokio::time::timeout(IMPATIENT, std::future::pending()).await?)
}

case!(a_task_that_never_yields_blocks, time_out_beside_a_loop(), |report: Report| {
    report.blames("blocks its async runtime", "poll_in_a_task");
});

/// Starts a task that backs off from a lock, and a server that only writes. Returns its port.
#[remote]
async fn look_stuck() -> peer::Result<u16> {
    static ROWS: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async { (ROWS.lock().await, tokio::time::timeout(PATIENT, ROWS.lock()).await) });
    tokio::spawn(async move { (listener.accept().await, servers::work(3_600_000).await) });
    Ok(port)
}

async fn assertion_beside_intended_waits() -> peer::Result {
    let port = ct_peer!().await?.call(look_stuck, ()).await?;
    let _subscriber = std::net::TcpStream::connect(("127.0.0.1", port))?;
    servers::work(300).await;
    Err("a wrong value")?
}

case!(intended_waits_are_no_cause, assertion_beside_intended_waits(), |report: Report| {
    assert_eq!(report.first_block(), "");
    report.says("perhaps unrelated");
});

async fn hang_after_a_tool() -> peer::Result {
    let port = Server::Queue.start("leaked_permit").await?;
    ct_peer!({ program: "true" }).await?;
    Server::Queue.request(port, "query", IMPATIENT).await
}

case!(a_finished_tool_is_no_cause, hang_after_a_tool(), |report: Report| report.follows("semaphore", "leaked_permit"));

async fn fails_late() -> peer::Result {
    /// Takes as long as the backtrace of a panic can.
    struct Slow;
    impl Drop for Slow {
        fn drop(&mut self) {
            std::thread::park_timeout(Duration::from_millis(1500));
        }
    }
    let (port, _slow) = (Server::Shop.start("forgotten_notify").await?, Slow);
    Server::Shop.request(port, "reserve", IMPATIENT).await.unwrap();
    Ok(())
}

case!(a_cancelled_request_outlasts_a_slow_unwinding, fails_late(), |report: Report| {
    report.follows("`Notified`", "forgotten_notify");
});

#[remote]
async fn write_behind_a_thread() {
    static ROWS: tokio::sync::RwLock<u64> = tokio::sync::RwLock::const_new(0);
    let (locked, is_locked) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| {
        let _rows = ROWS.blocking_read();
        locked.send(()).unwrap();
        loop {
            std::hint::spin_loop();
        }
    });
    is_locked.await.unwrap();
    tokio::spawn(async {
        let rows = ROWS.read().await;
        let count = *rows;
        drop(rows);
        *ROWS.write().await = count + 1;
    });
}

async fn time_out_behind_a_thread() -> peer::Result {
    ct_peer!().await?;
    ct_peer!().await?.call(write_behind_a_thread, ()).await?;
    Ok(tokio::time::timeout(IMPATIENT, std::future::pending()).await?)
}

case!(a_dropped_guard_is_no_deadlock, time_out_behind_a_thread(), |report: Report| {
    assert!(report.first_block().contains("spins") && !report.first_block().contains("has a deadlock"));
});

#[peer_group]
mod a_failed_end_hook_has_a_cause {
    use super::*;

    #[end_per_testcase]
    async fn check_health() -> peer::Result {
        ct_peer!().await?;
        ct_peer!().await?.call(lock_twice_in_a_task, ()).await?;
        Ok(tokio::time::timeout(IMPATIENT, std::future::pending()).await?)
    }

    #[peer_test]
    #[ignore = "fails; run by `an_end_hook_shows_a_deadlock`"]
    async fn run() {}
}

#[test]
fn an_end_hook_shows_a_deadlock() {
    // Stock libtest runs hooks only in a process of their own.
    let alone = [("NEXTEST", "1"), ("NEXTEST_EXECUTION_MODE", "process-per-test")];
    Report::with(concat!(module_path!(), "::a_failed_end_hook_has_a_cause"), &alone)
        .blames("has a deadlock", "lock_twice_in_a_task");
}
