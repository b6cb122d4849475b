//! What the report of a failure costs in cargo's default profile, and what a passing test pays for
//! it: `cargo bench --profile dev --bench report [-- TEST]`.

use std::io::Write;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs, process};

use peer::prelude::*;
use servers::queue_client::QueueClient;

const SERVER: &str = env!("CARGO_BIN_EXE_queue");

/// Five nodes with 10,000 tasks and 1 GiB of heap each. One has a deadlock.
#[peer_test(timetrap = "10m")]
async fn large() -> peer::Result {
    let mut clients = Vec::new();
    for _ in 0..5 {
        let port = peer::free_port()?;
        ct_peer!({ exec: SERVER, args: [port], env: [("BUG", "read_then_write")] }).await?;
        let mut client = QueueClient::connect(format!("http://127.0.0.1:{port}")).await?;
        client.run("load".to_owned()).await?;
        clients.push(client);
    }
    // The request stays open.
    let request = Box::leak(Box::new(Box::pin(clients[1].run("reload".to_owned()))));
    let result = tokio::time::timeout(Duration::from_secs(1), request).await;
    println!("failure: {}", now());
    Ok(result.map(drop)?)
}

#[peer_test(nodes = 2)]
async fn plain(nodes: Nodes) {
    println!("failure: {}", now());
    assert_eq!(nodes.len(), 3);
}

/// Five servers with 56 MiB of heap each. They answer a request, and the test keeps its connections
/// for four seconds.
#[peer_test]
async fn idle() -> peer::Result {
    let agent = ureq::Agent::config_builder()
        .proxy(None)
        .build()
        .new_agent();
    for _ in 0..5 {
        let program = env!("CARGO_BIN_EXE_webshop");
        let port = peer::free_port()?;
        ct_peer!({
            program: program,
            args: [port],
            env: [("HEAP", "56")],
            ready: Ready::Tcp(port),
        })
        .await?;
        agent
            .get(format!("http://127.0.0.1:{port}/price"))
            .call()?
            .body_mut()
            .read_to_string()?;
    }
    servers::work(4000).await;
    Ok(())
}

/// Logs the number of lines in `LINES`: mostly requests, and some warnings.
#[remote]
fn log() {
    let mut output = std::io::BufWriter::new(std::io::stdout());
    for at in 0..env::var("LINES").unwrap().parse::<u64>().unwrap() {
        let id = at.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let name = ["ann", "bo", "cy", "di", "ed"][at as usize % 5];
        let (level, text) = if at % 7 == 0 {
            ("WARN", "a slow request of")
        } else {
            ("INFO", "served a request of")
        };
        writeln!(
            output,
            "2026-12-30T10:00:00.{at:06}Z  {level} kv::net: {text} {name} id={id:x} took={}ms",
            at % 900
        )
        .unwrap();
    }
}

#[peer_test(nodes = 1, timetrap = "10m")]
async fn logs(nodes: Nodes) -> peer::Result {
    nodes[0].call(log, ()).timeout(peer::UNLIMITED).await?;
    println!("failure: {}", now());
    Err("a wrong value")?
}

fn now() -> f64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs_f64()
}

mod harness {
    peer::main!();

    /// Runs the test, and prints what this process has used.
    pub fn run() {
        let _ = main(); // The output has the verdict.
        let status = super::fs::read_to_string("/proc/self/status").unwrap();
        let stat = super::fs::read_to_string("/proc/self/stat").unwrap();
        // The fields `utime` and `stime`, in hundredths of a second.
        let ticks: f64 = stat
            .split(' ')
            .skip(13)
            .take(2)
            .map(|ticks| ticks.parse::<f64>().unwrap())
            .sum();
        println!(
            "reported: {}\ncpu: {}\n{status}",
            super::now(),
            ticks / 100.0
        );
    }
}

fn main() {
    if env::args().any(|argument| argument == "--exact") {
        return harness::run();
    }
    println!(
        "the server has {} MB",
        fs::metadata(SERVER).unwrap().len() / 1_000_000
    );
    let wanted = env::args()
        .skip(1)
        .find(|argument| !argument.starts_with('-'));
    for (test, lines, expected) in [
        ("idle", "", "1 passed"),
        ("plain", "", "left: 2"),
        ("large", "", "has a deadlock"),
        ("logs", "100", "a slow request"),
        ("logs", "1000000", "a slow request"),
    ] {
        if wanted.as_ref().is_none_or(|wanted| wanted == test) {
            measure(test, lines, expected);
        }
    }
}

/// Runs a test in a process of its own, and prints what it has cost. Its output must have the text
/// `expected`.
fn measure(test: &str, lines: &str, expected: &str) {
    let output = process::Command::new(env::current_exe().unwrap())
        .args(["--exact", test])
        .env("RUST_BACKTRACE", "0")
        .env("LINES", lines)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains(expected), "{text}");
    assert!(!text.contains("cut short"), "{text}");

    let cpu = number_after("cpu:", &text);
    let peak = number_after("VmHWM:", &text) / 1024.0;
    let delay = if text.contains("failure:") {
        let seconds = number_after("reported:", &text) - number_after("failure:", &text);
        format!("{seconds:.2} s from the failure to the report, ")
    } else {
        String::new()
    };
    let name = format!("{lines} {test}");
    println!(
        "{}: {delay}{cpu:.2} s of CPU, at most {peak:.0} MiB",
        name.trim()
    );
}

fn number_after(label: &str, text: &str) -> f64 {
    let (_, rest) = text.split_once(label).unwrap();
    let number = rest.split_whitespace().next().unwrap();
    number.parse().unwrap()
}
