//! Periodic jobs with a time-out, which run in nodes, and the servers that they ask.
#![allow(
    clippy::disallowed_methods,
    reason = "the sleeps belong to the programs under test"
)]

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::sync::Mutex;
use std::thread;

use peer::prelude::*;
use peer::{Clocks, Net};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::clocks::{HOUR, MINUTE};

const JOB_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of bytes in a reply.
const REPLY_SIZE: usize = 2;

/// A patience that no busy machine exceeds.
pub const LONG_PATIENCE: Duration = Duration::from_secs(8);

/// The outcome of each job that this node has run.
static OUTCOMES: Mutex<Vec<Outcome>> = Mutex::new(Vec::new());

#[derive(Clone, Serialize, Deserialize)]
pub enum Job {
    /// Asks over a connection that stays open.
    AskTcp(SocketAddr),
    /// Asks over a new connection.
    ConnectAndAsk(SocketAddr),
    AskUnix(PathBuf),
    AskUdp(SocketAddr),
    /// Uses this much processor time.
    Compute(Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    Completed,
    /// The job has timed out, or has had an error.
    Failed,
}

/// Runs `job` after each `pause`.
#[remote]
pub async fn repeat(job: Job, pause: Duration) {
    repeat_times(job, pause, u32::MAX).await;
}

#[remote]
pub async fn repeat_times(job: Job, pause: Duration, times: u32) {
    tokio::spawn(async move {
        let mut kept_connection = None;
        for _ in 0..times {
            tokio::time::sleep(pause).await;

            let work = perform(&job, &mut kept_connection);
            let outcome = match tokio::time::timeout(JOB_TIMEOUT, work).await {
                Ok(Ok(())) => Outcome::Completed,
                Ok(Err(_)) | Err(_) => Outcome::Failed,
            };
            OUTCOMES.lock().unwrap().push(outcome);
        }
    });
}

#[remote]
pub fn outcomes() -> Vec<Outcome> {
    OUTCOMES.lock().unwrap().clone()
}

async fn perform(job: &Job, kept_connection: &mut Option<tokio::net::TcpStream>) -> io::Result<()> {
    match job {
        Job::AskTcp(server) => {
            if kept_connection.is_none() {
                *kept_connection = Some(tokio::net::TcpStream::connect(server).await?);
            }
            ask(kept_connection.as_mut().unwrap()).await
        }
        Job::ConnectAndAsk(server) => ask(tokio::net::TcpStream::connect(server).await?).await,
        Job::AskUnix(path) => ask(tokio::net::UnixStream::connect(path).await?).await,
        Job::AskUdp(server) => {
            let socket = tokio::net::UdpSocket::bind(peer::node::addr(0)).await?;
            socket.send_to(b"?", server).await?;
            socket.recv(&mut [0; REPLY_SIZE]).await.map(drop)
        }
        &Job::Compute(time) => Ok(tokio::task::spawn_blocking(move || compute(time)).await?),
    }
}

async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    stream.write_all(b"?").await?;
    stream.read_exact(&mut [0; REPLY_SIZE]).await.map(drop)
}

fn compute(time: Duration) {
    use rustix::time::{ClockId, clock_gettime};

    let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let end = used() + time;
    while used() < end {}
}

/// How a server answers each request.
#[derive(Clone, Copy)]
pub enum Answer {
    After(Duration),
    /// One half at once, and the other after this time.
    InTwoParts(Duration),
    Never,
}

impl Answer {
    fn serve(self, mut stream: impl Read + Write) -> io::Result<()> {
        loop {
            stream.read_exact(&mut [0])?;
            match self {
                Self::After(latency) => {
                    thread::sleep(latency);
                    stream.write_all(b"ok")?;
                }
                Self::InTwoParts(pause) => {
                    stream.write_all(b"o")?;
                    thread::sleep(pause);
                    stream.write_all(b"k")?;
                }
                Self::Never => {}
            }
        }
    }
}

/// Starts a server in this process, which has no clock.
pub fn tcp_server(answer: Answer) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || answer.serve(stream));
        }
    });
    address
}

pub fn unix_server(answer: Answer) -> PathBuf {
    use std::os::linux::net::SocketAddrExt;

    // An abstract name, because the path of a test's directory may be too long for a socket.
    let name = format!("peer-clocks-{:x}", rand::random::<u64>());
    let address = std::os::unix::net::SocketAddr::from_abstract_name(&name).unwrap();
    let listener = UnixListener::bind_addr(&address).unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || answer.serve(stream));
        }
    });
    format!("\0{name}").into()
}

/// Starts a server in the calling process, which may be a node.
#[remote]
pub fn udp_server(address: SocketAddr, latency: Duration) -> SocketAddr {
    let socket = UdpSocket::bind(address).unwrap();
    let address = socket.local_addr().unwrap();
    thread::spawn(move || -> io::Result<()> {
        loop {
            let (_, client) = socket.recv_from(&mut [0])?;
            thread::sleep(latency);
            socket.send_to(b"ok", client)?;
        }
    });
    address
}

/// Runs `job` each hour for three hours, in steps that its time-out limits.
pub async fn outcomes_of_hourly(
    node: &Peer,
    job: Job,
    patience: Duration,
) -> peer::Result<Vec<Outcome>> {
    node.call(repeat, (job, HOUR)).await?;

    let clocks = Clocks::of([node]).patience(patience);
    clocks.run_for(3 * HOUR + 30 * MINUTE).await?;
    Ok(node.call(outcomes, ()).await?)
}

/// Starts two nodes in a network. For three hours, one sends an hourly request to the other.
pub async fn outcomes_over_delayed_link(delay: Duration) -> peer::Result<Vec<Outcome>> {
    let net = Net::create().await?;
    let nodes = peer::cluster(2, [""; 0], |_| Ok(StartOptions::new().clock(true))).await?;

    let address = nodes[1].addr(0);
    let server = nodes[1].call(udp_server, (address, Duration::ZERO)).await?;
    nodes[0].call(repeat, (Job::AskUdp(server), HOUR)).await?;

    net.link(&nodes[0], &nodes[1]).delay(delay).await?;
    Clocks::of(&nodes).run_for(3 * HOUR + 30 * MINUTE).await?;
    Ok(nodes[0].call(outcomes, ()).await?)
}
