//! The facts in the report of a failure that has no certain cause: limits, logged errors and
//! returned errors.

use std::net::{Ipv4Addr, TcpListener, TcpStream};

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use support::installed::installed;
use support::{Folder, command, run, says};

/// The descriptors that a leaking server may have.
const LIMIT: u64 = 96;
/// The clients that connect after it has used them up.
const WAITING: usize = 12;

/// Runs a test of this file that fails. Returns its report without the output of its nodes, and its
/// `summary.json`.
fn fail(name: &str) -> (String, Value) {
    let (folder, mut command) = (Folder::new(), command(std::env::current_exe().unwrap()));
    command
        .args(["--ignored", "--exact", &format!("facts::{name}")])
        .env("PEER_DUMP_DIR", folder.path(""));
    let text = run(&mut command).failed().text();
    let mut paths = vec![folder.path("")];
    while !paths.last().expect("a bundle").ends_with("summary.json") {
        let entries = std::fs::read_dir(paths.pop().unwrap())
            .into_iter()
            .flatten();
        paths.extend(entries.map(|entry| entry.unwrap().path()));
    }
    let summary = serde_json::from_slice(&std::fs::read(paths.last().unwrap()).unwrap()).unwrap();
    (
        text.lines()
            .filter(|line| !line.contains(" | "))
            .collect::<Vec<_>>()
            .join("\n"),
        summary,
    )
}

/// Connects until the server has no descriptor left, and then [`WAITING`] more times.
async fn exhaust(server: &Peer, port: u16) -> peer::Result {
    let connect = || TcpStream::connect((Ipv4Addr::LOCALHOST, port));
    loop {
        let accepted = server.wait_for_line("client: ").from_now();
        let _client = connect()?;
        if accepted.await?.text().contains("the last one") {
            break;
        }
    }
    for _ in 0..WAITING {
        connect()?;
    }
    server.wait_for_line("gives up").await?;
    Err("the server does not answer".into())
}

/// Starts a server that never closes a connection. Returns its port.
#[remote]
fn serve_and_leak() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(LIMIT),
            maximum: Some(LIMIT),
        },
    )
    .unwrap();
    std::thread::spawn(move || {
        let mut leaked = Vec::new();
        while let Ok((client, _)) = listener.accept() {
            leaked.push(client);
            println!(
                "INFO client: {}",
                if listener.try_clone().is_ok() {
                    "no error"
                } else {
                    "the last one"
                }
            );
        }
        for attempt in 0..16 {
            println!(
                "13:20:{attempt:02} ERROR accept: {}",
                listener.accept().unwrap_err()
            );
        }
        println!("INFO it gives up");
        loop {
            std::thread::park();
        }
    });
    port
}

#[peer_test(nodes = 2)]
#[ignore = "run by the tests of this file"]
async fn leaking_node(nodes: Nodes) -> peer::Result {
    exhaust(&nodes[1], nodes[1].call(serve_and_leak, ()).await?).await
}

const LEAKING: &str = r#"
import logging, os, signal, socket, sys
logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s", level=logging.INFO)
listener, leaked, state = socket.create_server(("127.0.0.1", int(sys.argv[1]))), [], "no error"
logging.info("listening")
while state == "no error":
    leaked.append(listener.accept())
    try:
        os.close(os.dup(0))
    except OSError:
        state = "the last one"
    logging.info("client: %s", state)
for _ in range(16):
    try:
        listener.accept()
    except OSError as error:
        logging.error("accept: %s", error.strerror)
logging.info("it gives up")
signal.pause()
"#;

/// The server is a child of the peer's process.
#[peer_test]
#[ignore = "run by the tests of this file"]
async fn leaking_program() -> peer::Result {
    let (port, script) = (
        peer::free_port()?,
        format!(r#"ulimit -n {LIMIT}; python3 -c "$0" "$1"; exit"#),
    );
    let options = StartOptions::new()
        .name(ct_peer_name!())
        .program("sh")
        .args(["-c", &script, LEAKING, &port.to_string()]);
    exhaust(
        &peer::start_link(options.ready(Ready::Line("listening"))).await?,
        port,
    )
    .await
}

/// The only line of the first cause that has `part`.
#[track_caller]
fn fact<'a>(summary: &'a Value, part: &str) -> &'a str {
    let text = summary["first_cause"]["text"].as_str().unwrap();
    match text
        .lines()
        .filter(|line| line.contains(part))
        .collect::<Vec<_>>()[..]
    {
        [line] => line,
        _ => panic!("not exactly one line has `{part}`:\n{text}"),
    }
}

/// Checks the lines and the fields for the node at `position`, and that no other node has any.
fn shows_the_leak(name: &str, position: usize) {
    let (_, summary) = fail(name);
    let node = &summary["nodes"][position];
    let shown = node["label"]
        .as_str()
        .or(node["name"].as_str().unwrap().split('@').next())
        .unwrap();
    says(
        fact(&summary, &format!(" {LIMIT} ")),
        &[shown, &format!(" {WAITING} ")],
    );
    says(
        fact(&summary, "accept: Too many open files"),
        &[shown, " 16 "],
    );

    for (at, node) in summary["nodes"].as_array().unwrap().iter().enumerate() {
        assert!(node["resident_bytes"].as_u64() > Some(1 << 20), "{node}");
        if at == position {
            assert_eq!(
                node["descriptors"],
                json!({ "used": LIMIT, "limit": LIMIT })
            );
            assert_eq!(
                [
                    &node["listeners"][0]["unaccepted"],
                    &node["errors"][0]["count"]
                ],
                [WAITING, 16]
            );
        } else {
            assert_eq!([&node["listeners"], &node["errors"]], [&json!([]); 2]);
        }
    }
}

#[peer_test]
fn a_node_that_leaks_descriptors_is_shown_with_its_limit_and_its_error() {
    shows_the_leak("leaking_node", 1);
}

#[peer_test]
fn so_is_a_program_that_is_not_written_in_rust() {
    installed("python3", "python3");
    shows_the_leak("leaking_program", 0);
}

/// Starts a healthy server with a connection in its queue. Its thread is runnable but does not
/// accept at once, as on a busy machine.
#[remote]
fn serve_after_some_work() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    std::thread::spawn(move || {
        let began = std::time::Instant::now();
        while began.elapsed() < Duration::from_millis(15) {
            std::hint::spin_loop();
        }
        let _connection = (client, listener.accept().unwrap());
        loop {
            std::thread::park();
        }
    });
}

#[peer_test(nodes = 1)]
#[ignore = "run by the tests of this file"]
async fn healthy_node(nodes: Nodes) -> peer::Result {
    nodes[0].call(serve_after_some_work, ()).await?;
    Err("the test is wrong".into())
}

#[peer_test]
fn a_connection_that_a_node_is_about_to_accept_is_not_shown() {
    let (report, summary) = fail("healthy_node");
    assert!(summary["first_cause"].is_null(), "{report}");
    assert_eq!(summary["nodes"][0]["listeners"][0]["unaccepted"], 0);
}

/// The first server is healthy. The others cannot reach their primary.
#[peer_test]
#[ignore = "run by the tests of this file"]
async fn replicas_without_a_primary() -> peer::Result {
    for at in 0..3 {
        let (port, primary) = (
            peer::free_port()?.to_string(),
            peer::free_port()?.to_string(),
        );
        let options = StartOptions::new()
            .name(ct_peer_name!())
            .program("redis-server")
            .own_dir(true);
        let options = options.args(["--bind", "127.0.0.1", "--port", &port, "--save", ""]);
        let options = match at {
            0 => options.ready(Ready::Line("Ready to accept")),
            _ => options
                .arg("--replicaof")
                .arg("127.0.0.1")
                .arg(&primary)
                .ready(Ready::Line("Error condition")),
        };
        peer::start_link(options).await?;
    }
    Err("a row is missing".into())
}

#[peer_test]
fn the_errors_of_redis_are_read_from_its_log() {
    installed("redis-server", "redis-server");
    let (_, summary) = fail("replicas_without_a_primary");
    for replica in [1, 2] {
        let errors = summary["nodes"][replica]["errors"].as_array().unwrap();
        let texts: Vec<_> = errors.iter().map(|error| &error["text"]).collect();
        assert_eq!(
            texts,
            ["Error condition on socket for SYNC: Connection refused"]
        );
    }
    assert_eq!(summary["nodes"][0]["errors"], json!([]));
    assert_eq!(summary["nodes"][0]["not_rust"], true);
}

#[derive(Debug, Serialize, Deserialize)]
enum Refused {
    NotLeader { leader: u8 },
}

#[remote]
fn put() -> Result<(), Refused> {
    Err(Refused::NotLeader { leader: 0 })
}

#[remote]
fn flush() -> Result<(), String> {
    Err("the disk is full".to_owned())
}

#[peer_test(nodes = 2)]
#[ignore = "run by the tests of this file"]
async fn unwrapped_error(nodes: Nodes) -> peer::Result {
    // A peer that has exited with status 0 is blamed only if nothing else may explain the failure.
    let script = ("sh", ["-c", "echo up; cat"]);
    let finishing =
        ct_peer!({ program: script, ready: Ready::Line("up"), input: Input::Fed }).await?;
    let process = format!("/proc/{}", finishing.os_pid().unwrap());
    finishing.end_input()?;
    eventually(Duration::from_secs(30), async || {
        !std::path::Path::new(&process).exists()
    })
    .await?;
    nodes[0].call(flush, ()).await?.unwrap_err();
    nodes[1].call(put, ()).await?.unwrap();
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by the tests of this file"]
async fn propagated_error(nodes: Nodes) -> peer::Result {
    nodes[0].call(put, ()).await?.unwrap_err();
    Ok(nodes[1]
        .apply::<Result<(), String>, _>(module_path!(), "flush", ())
        .await??)
}

#[peer_test]
fn the_last_err_of_each_node_is_listed_and_not_blamed() {
    for name in ["unwrapped_error", "propagated_error"] {
        let (report, summary) = fail(name);
        let lists = |function| {
            report
                .lines()
                .any(|it| it.contains("last `Err`:") && it.contains(function))
        };
        assert!(lists("put") && lists("flush"), "{report}");
        assert!(summary["first_cause"]["node"].is_null(), "{summary:#}");
    }
}
