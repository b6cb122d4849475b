//! Three nodes that all run the same code, and call each other. All have long polls and slow background work.

use peer::prelude::*;
use servers::DEPOT_PORTS;

use crate::clients::{IMPATIENT, PATIENT, Server};
use crate::report::{Report, case};

/// The protocols, in the order of the ports of a node.
const HTTP: usize = 0;
const GRPC: usize = 1;
const LINES: usize = 2;
const THREADS: usize = 3;

struct Depot(Vec<u16>);

impl Depot {
    async fn start(bug: &str) -> peer::Result<Self> {
        let ports = (0..3 * DEPOT_PORTS).map(|_| peer::free_port()).collect::<Result<Vec<_>, _>>()?;
        for node in 0..3 {
            let args: Vec<_> = [&[node as u16], &ports[..]].concat().iter().map(u16::to_string).collect();
            let (program, ready) = (env!("CARGO_BIN_EXE_depot"), Ready::Tcp(ports[node * DEPOT_PORTS]));
            ct_peer!({ program: program, args: args, env: [("BUG", bug)], ready: ready }).await?;
        }
        Ok(Self(ports))
    }

    async fn ask(&self, node: usize, protocol: usize, request: &str, limit: Duration) -> peer::Result {
        let client = [Server::Shop, Server::Queue, Server::Store, Server::Store][protocol];
        client.request(self.0[node * DEPOT_PORTS + protocol], request, limit).await
    }

    /// Sends a request, and leaves it open as long as the result lives.
    fn open(&self, node: usize, request: &str) -> std::io::Result<std::net::TcpStream> {
        let mut client = std::net::TcpStream::connect(("127.0.0.1", self.0[node * DEPOT_PORTS]))?;
        std::io::Write::write_all(&mut client, format!("GET /{request} HTTP/1.1\r\nhost: depot\r\n\r\n").as_bytes())?;
        Ok(client)
    }
}

/// Sends a request to the second node.
async fn hangs(bug: &str, protocol: usize, request: &str) -> peer::Result {
    let depot = Depot::start(bug).await?;
    let _subscription = depot.open(2, "watch")?;
    // The kernel dates a request by a clock that ticks every few milliseconds.
    servers::work(50).await;
    depot.ask(1, protocol, request, IMPATIENT).await
}

macro_rules! rings {
    ($($name:ident: $protocol:ident $route:literal => $nodes:literal, $asks:literal, $takes:literal;)*) => {$(
        case!($name, hangs("holds_ledger", $protocol, $route), |report: Report| {
            report.blames("has a deadlock with", $takes);
            let members: Vec<&str> = report.proof().split("\n  a ").skip(1).collect();
            assert_eq!(members.len(), $nodes + 1);
            for node in [2, 1, 3].into_iter().take($nodes) {
                let is_it = |member: &&&str| member.split('`').nth(1).unwrap().contains(&format!("-{node}-"));
                assert!(members.iter().filter(is_it).any(|member| Report::has_line(member, $asks)), "node {node}");
            }
        });
    )*};
}

rings! {
    two_over_http: HTTP "transfer-01" => 2, "asks_next", "takes_ledger";
    three_over_http: HTTP "transfer-201" => 3, "asks_next", "takes_ledger";
    two_over_grpc: GRPC "transfer-01" => 2, "asks_next", "takes_ledger";
    three_over_grpc: GRPC "transfer-201" => 3, "asks_next", "takes_ledger";
    two_with_tasks: LINES "transfer-01" => 2, "asks_next", "takes_ledger";
    three_with_tasks: LINES "transfer-201" => 3, "asks_next", "takes_ledger";
    two_with_threads: THREADS "transfer-01" => 2, "asks_next_blocking", "takes_books";
    three_with_threads: THREADS "transfer-201" => 3, "asks_next_blocking", "takes_books";
}

#[peer_test]
async fn without_the_bug_all_rings_pass() -> peer::Result {
    let depot = Depot::start("").await?;
    for protocol in [HTTP, GRPC, LINES, THREADS] {
        depot.ask(1, protocol, "transfer-201", PATIENT).await?;
    }
    Ok(())
}

case!(a_long_poll_is_no_cause, hangs("", HTTP, "watch"), |report: Report| {
    report.follows("wait_for", "long_poll");
    assert!(report.first_block().contains("\nthe cause is unknown"));
});

case!(a_wait_is_followed_to_another_node, hangs("", HTTP, "forward-0"), |report: Report| {
    report.follows("the connection leads to a task of", "long_poll");
    assert!(report.path().split("leads to").nth(1).unwrap().split('`').nth(1).unwrap().contains("-1-"));
});

case!(a_dropped_guard_holds_nothing, hangs("", LINES, "audit"), |report: Report| {
    report.follows("waits for a lock", "audits_again");
    assert!(!report.0.contains("deadlock"));
});

case!(actors_ask_each_other, hangs("", LINES, "reserve-01"), |report: Report| {
    report.blames("has a deadlock with", "asks_clerk");
    report.blames("has a deadlock with", "clerk_asks_next");
});

case!(a_receiver_that_was_moved_has_no_messages, hangs("", LINES, "index"), |report: Report| {
    report.follows("waits for a reply", "asks_pool");
    assert!(!report.0.contains("deadlock"));
});

async fn polls_beside_a_subscription() -> peer::Result {
    let _subscription = Depot::start("").await?.open(1, "watch")?;
    Ok(eventually(Duration::from_secs(1), || async { Err::<(), _>("not yet") }).await?)
}

case!(a_subscription_is_no_path_of_eventually, polls_beside_a_subscription(), |report: Report| {
    assert!(!report.first_block().contains("a request to"));
    report.says("perhaps unrelated: a request to");
});

async fn polls_after_panics() -> peer::Result {
    let depot = Depot::start("follower_panics").await?;
    depot.ask(1, HTTP, "replicate", PATIENT).await?;
    depot.ask(2, HTTP, "replicate", PATIENT).await?;
    depot.ask(2, HTTP, "watch", Duration::from_secs(3)).await
}

case!(a_panic_outranks_a_long_poll_and_is_counted, polls_after_panics(), |report: Report| {
    report.blames("the log has a gap", "follower_panics");
    assert!(report.proof().contains("and 1 more node"));
});

async fn three_reports() -> peer::Result {
    let depot = Depot::start("").await?;
    let _others = [depot.open(1, "report")?, depot.open(1, "report")?];
    depot.ask(1, HTTP, "report", 2 * IMPATIENT).await
}

case!(a_pool_deadlocks_after_some_work, three_reports(), |report: Report| {
    report.blames("the tasks that hold the permits", "second_permit");
    report.says("s before the failure");
});

case!(a_second_read_waits_for_the_first, hangs("", THREADS, "lookup-"), |report: Report| {
    report.blames("a thread waits for itself", "second_read");
    let (cycle, waiters) = report.proof().split_once("also waits").unwrap();
    for innocent in ["queued_writer", "metrics"] {
        assert!(!Report::has_line(cycle, innocent) && Report::has_line(waiters, innocent), "{innocent}");
    }
});

case!(a_thread_is_joined_before_its_channel_is_read, hangs("", THREADS, "flush-"), |report: Report| {
    report.blames("its threads wait for each other", "hands_over");
    report.blames("its threads wait for each other", "joins_flusher");
});

async fn time_out_beside_slow_work() -> peer::Result {
    let depot = Depot::start("").await?;
    depot.ask(1, HTTP, "checksum", PATIENT).await?;
    Ok(tokio::time::timeout(Duration::from_millis(300), std::future::pending()).await?)
}

case!(slow_work_is_no_cause, time_out_beside_slow_work(), |report: Report| {
    assert!(report.first_block().starts_with("the cause is unknown; candidates:"));
    assert!(report.first_block().contains("and 2 more nodes") && !report.0.contains("spins"));
});

/// Fails without a word about a time-out.
async fn does_not_catch_up(bug: &str, request: &str, delay: u64) -> peer::Result {
    Depot::start(bug).await?.ask(1, HTTP, request, PATIENT).await?;
    servers::work(delay).await;
    panic!("the follower did not catch up")
}

case!(a_spin_heads_any_failure, does_not_catch_up("follower_spins", "catch_up", 300), |report: Report| {
    report.blames("spins", "follower_spins");
});

case!(an_old_panic_heads_any_failure, does_not_catch_up("follower_panics", "replicate", 2000), |report: Report| {
    report.blames("the log has a gap", "follower_panics");
});

case!(a_task_has_disappeared, does_not_catch_up("vanished_task", "put", 300), |report: Report| {
    let (unknown, fact) = report.first_block().split_once('\n').unwrap();
    assert_eq!(unknown, "the cause is unknown; facts about the nodes:");
    assert!(fact.split('`').nth(1).unwrap().contains("-2-") && fact.contains("lacks a task in `renew_leases`"));
});
