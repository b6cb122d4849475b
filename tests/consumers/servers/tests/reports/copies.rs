//! When the heap of a server is copied, and what that costs a passing test.

use std::io::Write;
use std::net::TcpStream;
use std::process::Command;
use std::time::Instant;

use peer::prelude::*;
use peer_base::diag::hang::WaitKind;
use servers::queue_client::QueueClient;
use tonic::transport::{Channel, Endpoint};

use crate::clients::{IMPATIENT, Server};
use crate::report::{Report, wait_phrase};

/// The heap of each server in MiB, unless the variable `HEAP` is set.
const HEAP: u64 = 56;

/// How long a test stays idle, in milliseconds. No event says that nothing is copied.
const IDLE: u64 = 2000;

/// A run prints this if a busy machine has delayed an answer for so long that a copy may be right.
const LATE: &str = "an answer came late";

/// How long a client waits for an answer. The heaps must be copied twice in this time, also on a
/// busy machine, and those of the size [`HEAP`] take about a second of CPU time.
fn patience() -> Duration {
    if std::env::var_os("HEAP").is_some() {
        2 * IMPATIENT
    } else {
        5 * IMPATIENT
    }
}

async fn start(server: Server, bug: &str) -> peer::Result<u16> {
    let port = peer::free_port()?;
    let heap = std::env::var("HEAP").unwrap_or_else(|_| HEAP.to_string());
    let trace = std::env::var("TRACE_OF_PEERS").ok();
    let mut env = vec![("BUG", bug), ("HEAP", &heap)];
    if let Some(value) = &trace {
        env.push(("PEER_TRACE", value.as_str()));
    }
    let program = if let Server::Shop = server {
        env!("CARGO_BIN_EXE_webshop")
    } else {
        env!("CARGO_BIN_EXE_queue")
    };
    ct_peer!({ program: program, args: [port], env: env, ready: Ready::Tcp(port) }).await?;
    Ok(port)
}

/// A client that keeps its connection.
enum Client {
    Http1(ureq::Agent, u16),
    Http2(QueueClient<Channel>),
}

impl Client {
    async fn of(server: Server, bug: &str) -> peer::Result<Self> {
        Self::to(server, start(server, bug).await?).await
    }

    async fn to(server: Server, port: u16) -> peer::Result<Self> {
        if let Server::Shop = server {
            let config = ureq::Agent::config_builder()
                .proxy(None)
                .timeout_global(Some(patience()))
                .build();
            return Ok(Self::Http1(config.new_agent(), port));
        }
        let endpoint = Endpoint::new(format!("http://127.0.0.1:{port}"))?.timeout(patience());
        let channel = endpoint
            .http2_keep_alive_interval(Duration::from_millis(500))
            .connect()
            .await?;
        Ok(Self::Http2(QueueClient::new(channel)))
    }

    async fn request(&mut self, operation: &str) -> peer::Result {
        match self {
            Self::Http1(agent, port) => {
                agent
                    .get(format!("http://127.0.0.1:{port}/{operation}"))
                    .call()?
                    .body_mut()
                    .read_to_string()?;
            }
            Self::Http2(client) => {
                client.run(operation.to_owned()).await?;
            }
        }
        Ok(())
    }

    /// Makes a request that the server answers, and says if that was late.
    async fn answered(&mut self, operation: &str) -> peer::Result {
        let began = Instant::now();
        self.request(operation).await?;
        if began.elapsed() > Duration::from_millis(250) {
            println!("{LATE}");
        }
        Ok(())
    }
}

async fn idle() -> peer::Result {
    if std::env::var_os("AWAIT_COPY").is_some() {
        eventually(Duration::from_secs(60), || async { own_peak() > HEAP }).await?;
    }
    servers::work(IDLE).await;
    println!("peak: {}", own_peak());
    Ok(())
}

/// The peak memory of this process in MiB.
fn own_peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    number_after("VmHWM:", &status) / 1024
}

fn number_after(label: &str, text: &str) -> u64 {
    let (_, rest) = text.split_once(label).unwrap();
    let number = rest.split_whitespace().next().unwrap();
    number.parse().unwrap()
}

#[peer_test]
#[ignore = "run by `peak`"]
async fn answered() -> peer::Result {
    let mut clients = Vec::new();
    for (server, operation) in [(Server::Shop, "price"), (Server::Queue, "lease")] {
        for requests in [0, 1, 2, 50] {
            let port = start(server, "").await?;
            if requests == 0 {
                // A server listens before it serves. Until then, it would not answer the preface of
                // an idle client.
                Client::to(server, port).await?.answered(operation).await?;
            }
            let mut client = Client::to(server, port).await?;
            for _ in 0..requests {
                client.answered(operation).await?;
            }
            clients.push(client);
        }
    }
    idle().await
}

#[peer_test]
#[ignore = "run by `peak`"]
async fn unanswered() -> peer::Result {
    let mut clients = Vec::new();
    for _ in 0..5 {
        let port = start(Server::Shop, "forgotten_notify").await?;
        let mut client = TcpStream::connect(("127.0.0.1", port))?;
        client.write_all(b"GET /reserve HTTP/1.1\r\nhost: shop\r\n\r\n")?;
        clients.push(client);
    }
    idle().await
}

/// The peak memory of a passing test in MiB, after the shell command `setup`. It repeats a run in
/// which an answer came late.
fn peak(test: &str, setup: &str) -> u64 {
    for _ in 0..5 {
        let text = output_of(test, setup);
        if !text.contains(LATE) {
            return number_after("peak:", &text);
        }
    }
    panic!("{LATE} in each run");
}

fn output_of(test: &str, setup: &str) -> String {
    let folder = peer::priv_dir().unwrap();
    let script = format!("{setup}\nexec \"$0\" --ignored --nocapture --exact copies::{test}");
    // With a budget of its own, it does not wait for the slots of other runs.
    let output = Command::new("/bin/sh")
        .args(["-ec", &script])
        .arg(std::env::current_exe().unwrap())
        .env_clear()
        .env("XDG_RUNTIME_DIR", folder)
        .output()
        .unwrap();

    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text.into_owned()
}

#[track_caller]
fn assert_copies_nothing(test: &str, setup: &str) {
    let peak = peak(test, setup);
    assert!(peak < HEAP, "the test took {peak} MiB");
}

#[peer_test]
async fn an_answered_request_causes_no_copy() {
    assert_copies_nothing("answered", "");
}

#[peer_test]
async fn all_copies_share_one_budget() {
    let peak = peak("unanswered", "export AWAIT_COPY=1");
    assert!(
        (HEAP..128 + HEAP).contains(&peak),
        "the test took {peak} MiB"
    );
}

#[peer_test]
async fn peer_trace_turns_copies_off_for_the_run() {
    assert_copies_nothing("unanswered", "export PEER_TRACE=0");
}

#[peer_test]
async fn peer_trace_turns_copies_off_for_a_peer() {
    assert_copies_nothing("unanswered", "export TRACE_OF_PEERS=off");
}

#[peer_test]
async fn peer_trace_copies_after_any_request() {
    let text = output_of("answered", "export TRACE_OF_PEERS=1 AWAIT_COPY=1");
    let peak = number_after("peak:", &text);
    assert!(peak > HEAP, "the test took {peak} MiB");
}

#[peer_test]
async fn nothing_is_copied_near_a_memory_limit() {
    assert_copies_nothing("unanswered", "ulimit -d 150000");
    assert_copies_nothing("unanswered", "ulimit -v 600000");
}

macro_rules! hangs_after_answers {
    ($($bug:ident: $server:ident $answered:literal $hanging:literal => $cause:expr;)*) => {$(
        mod $bug {
            use super::*;

            #[peer_test]
            #[ignore = "fails; run by `is_found_behind_answered_requests`"]
            async fn run() -> peer::Result {
                start(Server::$server, "").await?;
                let mut client = Client::of(Server::$server, stringify!($bug)).await?;
                for _ in 0..std::env::var("ANSWERED")?.parse()? {
                    client.request($answered).await?;
                }
                client.request($hanging).await
            }

            #[test]
            fn is_found_behind_answered_requests() {
                let report = Report::with(module_path!(), &[("ANSWERED", "20")]);
                report.assert_follows_request($cause, stringify!($bug));

                // On a new connection, the counters may leave the answer open.
                let report = Report::with(module_path!(), &[("ANSWERED", "1"), ("HEAP", "0")]);
                report.assert_follows_request($cause, stringify!($bug));
            }
        }
    )*};
}

hangs_after_answers! {
    forgotten_notify: Shop "price" "reserve" => "`Notified`";
    leaked_permit: Queue "lease" "query" => wait_phrase(WaitKind::Permit);
}
