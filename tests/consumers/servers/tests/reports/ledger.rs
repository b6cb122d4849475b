//! Failures of a server with a noisy log: the facts in their reports, and the length of the reports.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;

use peer::prelude::*;

use crate::clients::{IMPATIENT, PATIENT};
use crate::report::{PACKAGE, Report, case};

const GRACE: Duration = Duration::from_secs(1);

/// Starts three linked nodes. The second one has the bug.
async fn start(bug: &str) -> peer::Result<Vec<Peer>> {
    let (ports, mut nodes) = ([peer::free_port()?, peer::free_port()?, peer::free_port()?], Vec::new());
    for (at, port) in ports.into_iter().enumerate() {
        let (args, env) =
            ([port, ports[0], ports[1], ports[2]].map(|it| it.to_string()), [("BUG", if at == 1 { bug } else { "" })]);
        let (exec, shutdown) =
            (env!("CARGO_BIN_EXE_ledger"), Shutdown::Graceful(if bug == "hung_stop" { GRACE } else { PATIENT }));
        nodes.push(ct_peer!({ exec: exec, args: args, env: env, ports: [("rpc", port)], shutdown: shutdown }).await?);
    }
    for node in &nodes {
        for other in nodes.iter().filter(|other| other.name() != node.name()) {
            let slow = |line: &peer::Line| {
                line.text().contains("is slow") && line.text().contains(&other.port("rpc").to_string())
            };
            eventually(PATIENT, async || node.all_output().iter().filter(|line| slow(line)).count() > 9).await?;
        }
    }
    Ok(nodes)
}

struct Client(BufReader<TcpStream>);

impl Client {
    fn of(node: &Peer) -> io::Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(node.addr(node.port("rpc")))?)))
    }

    fn ask(&mut self, request: &str) -> io::Result<String> {
        let mut reply = String::new();
        self.0.get_ref().set_read_timeout(Some(if request.ends_with("stuck") { IMPATIENT } else { PATIENT }))?;
        self.0.get_mut().write_all(format!("{request}\n").as_bytes())?;
        self.0.read_line(&mut reply)?;
        Ok(reply.trim().to_owned())
    }
}

async fn reads_its_blob() -> peer::Result {
    let mut client = Client::of(&start("lost_blob").await?[1])?;
    client.ask("put a")?;
    assert_eq!(client.ask("get a")?, "ok"); // <- reads_its_blob
    Ok(())
}

case!(a_single_warning_is_the_first_fact, reads_its_blob(), |report: Report| {
    let facts: Vec<_> = report.first_block().lines().collect();
    assert_eq!(facts[0], "the cause is unknown; facts about the nodes:");
    assert!(facts[1].contains("-2-") && facts[1].contains("failed to persist blob: No such file or directory"));
    // The warning of the boot is a fact, too, if the origin has read it only after the boot.
    assert!(facts[2..].iter().any(|it| it.contains("and 2 more nodes warned") && it.contains("the heartbeat is slow")));
});

#[test]
fn the_terminal_has_one_screen_unless_it_must_have_all() {
    let run = |variables: &[(&str, &str)]| Report::with(concat!(module_path!(), "::reads_its_blob_again"), variables);
    let brief = run(&[("RUST_BACKTRACE", "1"), PACKAGE]);
    assert!(brief.lines() <= 40 && !brief.0.contains("options:") && !brief.0.contains("os pid"));
    brief.says(" | assert_eq!(client.ask(\"get a\")?, \"ok\");");
    brief.says(" similar, also of other nodes]");
    for variable in [("PEER_FULL_REPORT", "1"), ("PEER_DUMP_DIR", "")] {
        let whole = run(&[variable]);
        assert!(whole.lines() > 100 && whole.0.contains("options:") && !whole.0.contains(" similar"));
    }
}

mod reads_its_blob_again {
    use super::*;

    #[peer_test]
    #[ignore = "fails; run by the test above"]
    async fn run() -> peer::Result {
        reads_its_blob().await
    }
}

async fn asks_a_killed_node() -> peer::Result {
    let nodes = start("").await?;
    nodes[2].kill().await?;
    nodes[0].wait_for_line("link to peer lost").await?;
    nodes[1].stop().await?;
    let port = nodes[2].port("rpc");
    Client::of(&nodes[2]).map_err(|error| format!("127.0.0.1:{port}: {error}"))?;
    Ok(())
}

case!(the_faults_of_the_test_explain_errors_and_absent_nodes, asks_a_killed_node(), |report: Report| {
    let line = |part| report.first_block().lines().position(|line| line.contains(part)).expect(part);
    assert!(
        line("is down: stopped") == line("is down: killed by signal 9") && line("is slow") < line("link to peer lost")
    );
    assert_eq!([line("after the test's fault at "), line("lost port=")], [line("link to peer lost"); 2]);
    assert!(report.first_block().lines().nth(line("lost port=")).unwrap().contains(" is \"rpc\" of `"));
    assert_eq!([line("killed by `kill` at "), line("` stopped at ")], [line("the test's last faults: "); 2]);
    line("in the failure, 127.0.0.1:");
});

async fn declares_a_port_in_vain() -> peer::Result {
    let ports = [("rpc", peer::free_port()?), ("admin", peer::free_port()?)];
    ct_peer!({ exec: env!("CARGO_BIN_EXE_ledger"), args: [ports[0].1], ports: ports }).await?;
    Err("no admin")?
}

case!(a_port_without_a_listener_is_named, declares_a_port_in_vain(), |report: Report| {
    assert!(report.first_block().contains("nothing listens on the port \"admin\" (") && !report.0.contains("\"rpc\""));
});

case!(a_hung_stop_is_sampled, async { Ok(start("hung_stop").await?[1].stop().await?) }, |report: Report| {
    report.says("passed, but a node hung while stopping");
    assert!(Report::has_line(report.0.lines().find(|line| line.contains("it hung for 1s")).unwrap(), "hung_stop"));
    assert!(Report::has_line(&report.file("stacks.txt"), "hung_stop") && !report.0.contains("exit_status"));
});

case!(a_failed_start_shows_its_error, async { start("no_journal").await.map(drop) }, |plain: Report| {
    const ERROR: &str = "exit status 1: Error: cannot open the journal: No such file or directory (os error 2)";
    plain.says(ERROR);
    let report = Report::with(module_path!(), &[("RUST_BACKTRACE", "1")]);
    assert!(Report::has_line(report.0.lines().find(|line| line.contains(ERROR)).unwrap(), "no_journal"));
    assert!(report.lines() <= 80 && !report.0.contains("libc_start"));
    report.says("command line:");
});

async fn gets_stuck(request: &str) -> peer::Result {
    let mut client = Client::of(&start("").await?[1])?;
    client.ask("put stuck")?;
    Ok(client.ask(request).map(drop)?)
}

case!(a_guard_of_dashmap_is_found, gets_stuck("touch stuck"), |report: Report| {
    report.blames("has a deadlock", "held_shard");
});

case!(a_lost_chain_says_so, gets_stuck("forward stuck"), |report: Report| {
    report.follows("the chain is lost here", "forwarded");
    report.follows(", \"rpc\") had no answer", "forwarded");
});

async fn goes_on_after_a_panic(requests: usize, reconnects: bool) -> peer::Result {
    let port = peer::free_port()?;
    let node = ct_peer!({ exec: env!("CARGO_BIN_EXE_ledger"), args: [port], ports: [("rpc", port)] }).await?;
    let mut client = Client::of(&node)?;
    client.ask("metrics")?;
    node.wait_for_line("no metrics").await?;
    for _ in 0..requests {
        client = if reconnects { Client::of(&node)? } else { client };
        client.ask("get a")?;
        servers::work(2).await;
    }
    Err("a wrong value")?
}

fn follows_the_failure(report: Report) {
    let (before, after) = report.0.split_once("a wrong value\n").unwrap();
    let fact = after.split("\n\n").next().unwrap().split_once("perhaps unrelated: `").unwrap().1;
    assert!(!before.contains("no metrics") && Report::has_line(fact, "no_metrics"));
}

case!(a_panic_before_many_replies_is_a_fact, goes_on_after_a_panic(24, false), follows_the_failure);
case!(also_if_each_had_its_own_connection, goes_on_after_a_panic(24, true), follows_the_failure);
case!(a_panic_before_few_replies_is_a_proof, goes_on_after_a_panic(2, true), |report: Report| {
    assert!(Report::has_line(report.proof(), "no_metrics"));
});
