//! Failures of a server with a noisy log: the facts in their reports, and the length of the
//! reports.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;

use peer::Reason;
use peer::prelude::*;
use peer_base::diag::hang::WaitKind;

use crate::clients::{IMPATIENT, PATIENT};
use crate::report::{Head, PACKAGE, Report, case, wait_phrase};

const GRACE: Duration = Duration::from_secs(1);

/// Starts three linked nodes. The second one has the bug.
async fn start(bug: &str) -> peer::Result<Vec<Peer>> {
    let ports = [peer::free_port()?, peer::free_port()?, peer::free_port()?];
    let mut nodes = Vec::new();
    for (at, port) in ports.into_iter().enumerate() {
        let args = [port, ports[0], ports[1], ports[2]].map(|it| it.to_string());
        let env = [("BUG", if at == 1 { bug } else { "" })];
        let grace = if bug == "hung_stop" { GRACE } else { PATIENT };
        let node = ct_peer!({
            exec: env!("CARGO_BIN_EXE_ledger"),
            args: args,
            env: env,
            ports: [("rpc", port)],
            shutdown: Shutdown::Graceful(grace),
        })
        .await?;
        nodes.push(node);
        if at == 1 {
            // This makes the warning a part of the set-up.
            nodes[0].wait_for_line("is slow").await?;
        }
    }

    // Each link must have logged ten slow heartbeats.
    for node in &nodes {
        for other in nodes.iter().filter(|other| other.name() != node.name()) {
            let is_slow_heartbeat = |line: &peer::Line| {
                line.text().contains("is slow")
                    && line.text().contains(&other.port("rpc").to_string())
            };
            let count = || {
                node.all_output()
                    .iter()
                    .filter(|line| is_slow_heartbeat(line))
                    .count()
            };
            eventually(PATIENT, async || count() >= 10).await?;
        }
    }
    Ok(nodes)
}

struct Client(BufReader<TcpStream>);

impl Client {
    fn of(node: &Peer) -> io::Result<Self> {
        let stream = TcpStream::connect(node.addr(node.port("rpc")))?;
        Ok(Self(BufReader::new(stream)))
    }

    fn ask(&mut self, request: &str) -> io::Result<String> {
        let limit = if request.ends_with("stuck") {
            IMPATIENT
        } else {
            PATIENT
        };
        let stream = self.0.get_mut();
        stream.set_read_timeout(Some(limit))?;
        stream.write_all(format!("{request}\n").as_bytes())?;

        let mut reply = String::new();
        self.0.read_line(&mut reply)?;
        Ok(reply.trim().to_owned())
    }

    /// Makes a last request, and waits until both sides have closed the connection.
    fn close_after(mut self, request: &str) -> io::Result<()> {
        self.ask(request)?;
        self.0.get_ref().shutdown(std::net::Shutdown::Write)?;
        self.0.read_line(&mut String::new()).map(drop)
    }
}

async fn reads_its_blob() -> peer::Result {
    let mut client = Client::of(&start("lost_blob").await?[1])?;
    client.ask("put a")?;
    assert_eq!(client.ask("get a")?, "ok"); // <- reads_its_blob
    Ok(())
}

case!(
    logged_warnings_are_facts,
    reads_its_blob(),
    |report: Report| {
        assert_eq!(report.head(), Head::Unknown);
        assert_fact(
            &report,
            &[
                report.label(1),
                "failed to persist blob: No such file or directory",
            ],
        );
        assert!(!report.finding().contains("the heartbeat is slow"));
        assert_fact(&report, &["the heartbeat is slow", "the set-up"]);
    }
);

/// Asserts that one line after the failure has all these parts.
#[track_caller]
fn assert_fact(report: &Report, parts: &[&str]) {
    let has_all_parts = |line: &str| parts.iter().all(|part| line.contains(part));
    assert!(
        report.first_block().lines().any(has_all_parts),
        "no line has all of {parts:?}"
    );
}

#[test]
fn the_terminal_has_one_screen_unless_it_must_have_all() {
    let run = |variables: &[(&str, &str)]| {
        Report::with(concat!(module_path!(), "::reads_its_blob_again"), variables)
    };
    let brief = run(&[("RUST_BACKTRACE", "1"), PACKAGE]);
    // `BUG` is among the options of the nodes. Each of the six links has logged ten slow
    // heartbeats.
    let heartbeats = |report: &Report| report.text.matches("the heartbeat is slow").count();
    assert!(brief.line_count() <= 40);
    brief.assert_lacks("BUG");
    assert!(heartbeats(&brief) <= 2);
    brief.assert_says("assert_eq!(client.ask(\"get a\")?, \"ok\");");

    for variable in [("PEER_FULL_REPORT", "1"), ("PEER_DUMP_DIR", "")] {
        let whole = run(&[variable]);
        assert!(whole.text.lines().count() > 100);
        whole.assert_says("BUG");
        assert!(heartbeats(&whole) >= 60);
    }
}

mod reads_its_blob_again {
    use super::*;

    #[peer_test]
    #[ignore = "fails; run by `the_terminal_has_one_screen_unless_it_must_have_all`"]
    async fn run() -> peer::Result {
        reads_its_blob().await
    }
}

async fn asks_a_killed_node() -> peer::Result {
    let nodes = start("").await?;
    let link_lost = |node: &Peer| format!("link to peer lost port={}", node.port("rpc"));
    // A report quotes the last of the similar messages, so that one must be about the killed node.
    nodes[1].stop().await?;
    nodes[0].wait_for_line(link_lost(&nodes[1])).await?;
    nodes[2].wait_for_line(link_lost(&nodes[1])).await?;
    nodes[2].kill().await?;
    nodes[0].wait_for_line(link_lost(&nodes[2])).await?;

    let port = nodes[2].port("rpc");
    Client::of(&nodes[2]).map_err(|error| format!("127.0.0.1:{port}: {error}"))?;
    Ok(())
}

case!(
    the_faults_of_the_test_explain_errors_and_absent_nodes,
    asks_a_killed_node(),
    |report: Report| {
        let stopped = report.label(1);
        let killed = report.label(2);
        assert_fact(
            &report,
            &[
                stopped,
                &Reason::Stopped.to_string(),
                killed,
                &Reason::Killed(9).to_string(),
            ],
        );
        assert_fact(&report, &[killed, "`kill`", stopped]);
        assert_fact(&report, &["127.0.0.1:", "\"rpc\"", killed]);
        assert_fact(&report, &["link to peer lost", "\"rpc\"", killed]);
    }
);

async fn declares_a_port_in_vain() -> peer::Result {
    let ports = [("rpc", peer::free_port()?), ("admin", peer::free_port()?)];
    ct_peer!({ exec: env!("CARGO_BIN_EXE_ledger"), args: [ports[0].1], ports: ports }).await?;
    Err("no admin")?
}

case!(
    a_port_without_a_listener_is_named,
    declares_a_port_in_vain(),
    |report: Report| {
        assert_fact(&report, &["\"admin\"", report.label(0)]);
        report.assert_lacks("\"rpc\"");
    }
);

case!(
    a_hung_stop_is_sampled,
    async { Ok(start("hung_stop").await?[1].stop().await?) },
    |report: Report| {
        assert_eq!(report.summary["verdict"], "crashed");
        let end = report
            .field("/cause")
            .lines()
            .find(|line| line.contains(&Reason::Killed(9).to_string()))
            .unwrap();
        assert!(end.contains(" 1s"));
        assert!(Report::has_line(end, "hung_stop"));
        assert!(Report::has_line(&report.file("stacks.txt"), "hung_stop"));
        report.assert_lacks("exit_status");
    }
);

case!(
    a_failed_start_shows_its_error,
    async { start("no_journal").await.map(drop) },
    |plain: Report| {
        const ERROR: &str =
            "Error: cannot open the journal: No such file or directory (os error 2)";
        let is_error =
            |line: &str| line.contains(ERROR) && line.contains(&Reason::Exited(1).to_string());
        assert!(plain.text.lines().any(is_error));

        let report = Report::with(module_path!(), &[("RUST_BACKTRACE", "1")]);
        let error = report.text.lines().find(|line| is_error(line)).unwrap();
        assert!(Report::has_line(error, "no_journal"));
        assert!(report.line_count() <= 80);
        report.assert_lacks("libc_start");
        report.assert_says(report.field("/nodes/1/command_line"));
    }
);

async fn gets_stuck(request: &str) -> peer::Result {
    let mut client = Client::of(&start("").await?[1])?;
    client.ask("put stuck")?;
    Ok(client.ask(request).map(drop)?)
}

case!(
    a_guard_of_dashmap_is_found,
    gets_stuck("touch stuck"),
    |report: Report| {
        report.assert_begins_with(Head::Deadlock, "held_shard");
    }
);

case!(
    a_chain_ends_at_a_reply_that_no_task_owes,
    gets_stuck("forward stuck"),
    |report: Report| {
        report.assert_follows_request(wait_phrase(WaitKind::Reply), "forwarded");
        report.assert_finding_names("\"rpc\"");
        assert_eq!(report.sites().len(), 1);
    }
);

async fn goes_on_after_a_panic(requests: usize, reconnects: bool) -> peer::Result {
    let port = peer::free_port()?;
    let node =
        ct_peer!({ exec: env!("CARGO_BIN_EXE_ledger"), args: [port], ports: [("rpc", port)] })
            .await?;
    // These replies come before the panic, so they must not count.
    for _ in 0..24 {
        Client::of(&node)?.close_after("get a")?;
    }
    let mut client = Client::of(&node)?;
    client.ask("metrics")?;
    node.wait_for_line("no metrics").await?;
    // The kernel dates a closed connection by a coarse clock, so one that follows the panic closely
    // may not count.
    servers::work(500).await;
    for _ in 0..requests {
        if reconnects {
            Client::of(&node)?.close_after("get a")?;
        } else {
            client.ask("get a")?;
        }
    }
    Err("a wrong value")?
}

/// Asserts that the report shows the panic after the failure, and not as its cause.
fn assert_panic_is_only_a_fact(report: Report) {
    assert!(matches!(report.head(), Head::Unknown | Head::Nothing));
    let (before, after) = report.field("/cause").split_once("a wrong value").unwrap();
    assert!(!before.contains("no metrics"));
    assert!(Report::has_line(after, "no_metrics"));
}

case!(
    a_panic_before_many_replies_is_a_fact,
    goes_on_after_a_panic(24, false),
    assert_panic_is_only_a_fact
);
case!(
    also_if_each_had_its_own_connection,
    goes_on_after_a_panic(24, true),
    assert_panic_is_only_a_fact
);
case!(
    a_panic_before_few_replies_is_a_proof,
    goes_on_after_a_panic(2, true),
    |report: Report| {
        assert_eq!(report.head(), Head::Event);
        assert!(report.has_site(0, "no_metrics"));
    }
);
