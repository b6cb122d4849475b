//! The occasions on which waits are collected, and waits that only look like defects.

use peer::prelude::*;

use crate::clients::{IMPATIENT, PATIENT, Server};
use crate::report::{Head, Report, case};

/// Fails without a word about the time-out.
async fn hides_error(server: Server, bug: &str, operation: &str) -> peer::Result {
    assert!(
        server
            .request(server.start(bug).await?, operation, IMPATIENT)
            .await
            .is_ok()
    );
    Ok(())
}

case!(
    a_deadlock_outlasts_its_client,
    hides_error(Server::Queue, "read_then_write", "reload"),
    |report: Report| {
        report.assert_begins_with(Head::Deadlock, "read_then_write");
    }
);

case!(
    a_spin_outlasts_its_client,
    hides_error(Server::Shop, "busy_loop", "pages"),
    |report: Report| {
        report.assert_begins_with(Head::Spin, "busy_loop");
    }
);

case!(
    a_request_that_has_just_ended_is_a_path,
    hides_error(Server::Shop, "forgotten_notify", "reserve"),
    |report: Report| {
        report.assert_begins_with(Head::Request, "forgotten_notify");
    }
);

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
    let ports = [
        first.call(store_copies, ()).await?,
        second.call(store_copies, ()).await?,
    ];
    let other = first.call(send_copy, (ports[1],)).timeout(PATIENT);
    tokio::try_join!(
        second.call(send_copy, (ports[0],)).timeout(IMPATIENT),
        other
    )?;
    Ok(())
}

case!(
    remote_functions_are_members_of_a_deadlock,
    copies_in_both_directions(),
    |report: Report| {
        report.assert_begins_with(Head::Deadlock, "stores_a_copy");
        assert!(report.has_site(0, "sends_a_copy"));
        assert!(report.has_site(1, "sends_a_copy"));
    }
);

async fn call_beside_a_pool() -> peer::Result {
    let port = peer::free_port()?;
    ct_peer!({ program: env!("CARGO_BIN_EXE_webshop"), args: [port], ready: Ready::Tcp(port) })
        .await?;
    Ok(ct_peer!()
        .await?
        .call(await_a_row, ())
        .timeout(IMPATIENT)
        .await?)
}

case!(
    an_idle_pool_is_no_cause,
    call_beside_a_pool(),
    |report: Report| {
        report.assert_begins_with(Head::Node, "await_a_row");
        assert!(!report.first_block().contains("shop.rs"));
    }
);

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
        Report::of(module_path!()).assert_begins_with(Head::Deadlock, "lock_twice_in_a_task");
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

case!(
    a_task_that_never_yields_blocks,
    time_out_beside_a_loop(),
    |report: Report| {
        report.assert_begins_with(Head::BlockedRuntime, "poll_in_a_task");
    }
);

/// Starts a task that backs off from a lock, and a server that only writes. Returns its port.
#[remote]
async fn look_stuck() -> peer::Result<u16> {
    static ROWS: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async {
        (
            ROWS.lock().await,
            tokio::time::timeout(PATIENT, ROWS.lock()).await, // <- backs_off
        )
    });
    tokio::spawn(async move { (listener.accept().await, servers::work(3_600_000).await) });
    Ok(port)
}

async fn assertion_beside_intended_waits() -> peer::Result {
    let port = ct_peer!().await?.call(look_stuck, ()).await?;
    let _subscriber = std::net::TcpStream::connect(("127.0.0.1", port))?;
    servers::work(300).await;
    Err("a wrong value")?
}

case!(
    intended_waits_are_no_cause,
    assertion_beside_intended_waits(),
    |report: Report| {
        assert_eq!(report.head(), Head::Nothing);
        assert!(report.comments_on("backs_off"));
    }
);

async fn fails_late() -> peer::Result {
    /// Takes as long as the backtrace of a panic can.
    struct Slow;
    impl Drop for Slow {
        fn drop(&mut self) {
            std::thread::park_timeout(Duration::from_millis(1500));
        }
    }
    let port = Server::Shop.start("forgotten_notify").await?;
    let _slow = Slow;
    Server::Shop
        .request(port, "reserve", IMPATIENT)
        .await
        .unwrap();
    Ok(())
}

case!(
    a_cancelled_request_outlasts_a_slow_unwinding,
    fails_late(),
    |report: Report| {
        report.assert_follows_request("`Notified`", "forgotten_notify");
    }
);

#[rustfmt::skip]
fn spin() {
    loop { std::hint::spin_loop(); } // <- spinning_thread
}

#[remote]
async fn write_behind_a_thread() {
    static ROWS: tokio::sync::RwLock<u64> = tokio::sync::RwLock::const_new(0);
    let (locked, is_locked) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| {
        let _rows = ROWS.blocking_read();
        locked.send(()).unwrap();
        spin();
    });
    is_locked.await.unwrap();
    tokio::spawn(async {
        let rows = ROWS.read().await;
        let count = *rows;
        drop(rows);
        *ROWS.write().await = count + 1; // <- writes_rows
    });
}

async fn time_out_behind_a_thread() -> peer::Result {
    ct_peer!().await?;
    ct_peer!().await?.call(write_behind_a_thread, ()).await?;
    Ok(tokio::time::timeout(IMPATIENT, std::future::pending()).await?)
}

case!(
    a_dropped_guard_is_no_deadlock,
    time_out_behind_a_thread(),
    |report: Report| {
        report.assert_begins_with(Head::Spin, "spinning_thread");
        assert!(!Report::has_line(report.first_block(), "writes_rows"));
    }
);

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
    let alone = [
        ("NEXTEST", "1"),
        ("NEXTEST_EXECUTION_MODE", "process-per-test"),
    ];
    let module = concat!(module_path!(), "::a_failed_end_hook_has_a_cause");
    let report = Report::with(module, &alone);
    report.assert_begins_with(Head::Deadlock, "lock_twice_in_a_task");
}
