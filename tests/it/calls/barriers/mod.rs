//! Barriers: who takes part, what breaks a barrier, and what the errors say.

mod broken;
mod ends;
mod parties;
mod passing;
mod refused;
mod timeouts;

use std::future::Future;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use peer::prelude::*;
use peer::{Barrier, Call};
use serde::{Deserialize, Serialize};
use support::*;
use tokio::task::JoinHandle;

/// Who takes part in a barrier.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Who {
    All,
    Nodes,
    Parties(usize),
}

impl Who {
    fn at(self, barrier: Barrier) -> Barrier {
        match self {
            Self::All => barrier,
            Self::Nodes => barrier.among_nodes(),
            Self::Parties(parties) => barrier.parties(parties),
        }
    }
}

/// The parts of an error that a node returns to the test.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Reported {
    text: String,
    is_barrier: bool,
    is_timeout: bool,
    is_noconnection: bool,
    reason: Option<Reason>,
    node: Option<String>,
}

impl From<peer::Error> for Reported {
    fn from(error: peer::Error) -> Self {
        Self {
            text: error.to_string(),
            is_barrier: error.is_barrier(),
            is_timeout: error.is_timeout(),
            is_noconnection: error.is_noconnection(),
            reason: error.down_reason().cloned(),
            node: error.node().map(str::to_owned),
        }
    }
}

type Met = Result<(), Reported>;

/// Polls a future once. Panics if this completes it.
async fn arrive<F: Future>(future: &mut std::pin::Pin<&mut F>) {
    std::future::poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Pending => Poll::Ready(()),
        Poll::Ready(_) => panic!("it is done already"),
    })
    .await;
}

/// Waits at a barrier in the node.
#[remote]
async fn meet(name: String, who: Who) -> Met {
    Ok(who.at(peer::barrier(&name)).timeout(DEADLINE).await?)
}

/// Like [`meet`], and reports the arrival to the test.
#[remote]
async fn meet_aloud(name: String, who: Who, timeout: Duration) -> Met {
    let mut barrier = pin!(who.at(peer::barrier(&name)).timeout(timeout));
    arrive(&mut barrier).await;
    // The origin gets this message after the arrival: both use the same connection.
    peer::node::origin()
        .unwrap()
        .send("arrived", peer::node::name());
    Ok(barrier.await?)
}

/// Like [`meet`], but blocks its thread.
#[remote]
fn meet_blocking(name: String, timeout: Duration) -> Met {
    Ok(peer::barrier(&name).timeout(timeout).wait()?)
}

#[remote]
fn ping() -> u32 {
    1
}

#[remote]
#[expect(
    clippy::disallowed_methods,
    reason = "the test needs a node that exits"
)]
fn exit(status: i32) {
    println!("last words");
    std::process::exit(status);
}

/// Runs a call concurrently with the test.
fn beside<R: serde::de::DeserializeOwned + Send + 'static>(
    call: Call<R>,
) -> JoinHandle<Result<R, peer::Error>> {
    tokio::spawn(call.timeout(DEADLINE))
}

/// Makes the node wait at a barrier of all participants. Returns when the node has arrived.
async fn waits_at(node: &Peer, name: &str) -> peer::Result<JoinHandle<Result<Met, peer::Error>>> {
    waits(node, name, Who::All, DEADLINE).await
}

/// Makes the node wait at a barrier. Returns when the node has arrived.
async fn waits(
    node: &Peer,
    name: &str,
    who: Who,
    timeout: Duration,
) -> peer::Result<JoinHandle<Result<Met, peer::Error>>> {
    let call = beside(node.call(meet_aloud, (name.to_owned(), who, timeout)));
    assert_eq!(
        mailbox::<String>("arrived").recv_within(DEADLINE).await?,
        node.node()
    );
    Ok(call)
}
