//! Answers clients, with linearizable reads and writes.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::error::{InitializeError, RaftError};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream};

use crate::bug::Bug;
use crate::member::{Error, Member};
use crate::network::{read_line, write_line};
use crate::store::{Change, Store};

/// How long [`Bug::EarlyReply`] waits for a commit.
const PATIENCE: Duration = Duration::from_millis(150);
/// How long after its election a leader first renews the lease of [`Bug::EndlessLease`].
const RENEWAL: Duration = Duration::from_millis(200);

/// Whether this member answers reads without asking a majority.
static HAS_LEASE: AtomicBool = AtomicBool::new(false);

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Get(String),
    Change(Change),
    /// Succeeds only on the leader.
    Leads,
}

/// The value of a get, or why this member cannot answer.
pub(crate) type Reply = Result<String, String>;

/// Runs a member with the arguments `ID CLIENT_ADDRESS MEMBER_ADDRESS..`, and its log in the
/// working directory.
#[expect(clippy::print_stdout, reason = "a server says when it is ready")]
pub fn serve(arguments: &[String]) -> Result<(), Error> {
    let [id, address, members @ ..] = arguments else {
        return Err("usage: raft-store ID CLIENT_ADDRESS MEMBER_ADDRESS..".into());
    };
    let members = members
        .iter()
        .map(|member| member.parse())
        .collect::<Result<Vec<SocketAddr>, _>>()?;
    let bug = Bug::planted()?;
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let member =
                Member::with_store(id.parse()?, &members, Store::open(Path::new("."), bug)?)
                    .await?;
            match member.initialize(members.len() as u64).await {
                // The cluster may exist already.
                Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
                Err(error) => return Err(error.into()),
            }
            let listener = TcpListener::bind(address).await?;
            println!("listening on {address}");
            tokio::spawn(announce_terms(member.clone(), bug));
            loop {
                // The client sends a failed request again.
                tokio::spawn(talk(listener.accept().await?.0, member.clone(), bug));
            }
        })
}

/// Prints a line for each term in which this member leads, as soon as it can answer reads.
#[expect(clippy::print_stdout, reason = "a server logs its elections")]
async fn announce_terms(member: Member, bug: Option<Bug>) -> Result<(), Error> {
    let (mut metrics, mut term) = (member.raft.metrics(), 0);
    loop {
        term = metrics
            .wait_for(|now| now.state.is_leader() && now.current_term > term)
            .await?
            .current_term;
        if member.raft.ensure_linearizable().await.is_err() {
            continue;
        }
        HAS_LEASE.store(bug == Some(Bug::EndlessLease), Ordering::Relaxed);
        println!("leading in term {term}");
        while HAS_LEASE.load(Ordering::Relaxed) {
            tokio::time::sleep_until(tokio::time::Instant::now() + RENEWAL).await;
            let is_unconfirmed = member.raft.ensure_linearizable().await.is_err();
            HAS_LEASE.store(
                is_unconfirmed && member.leader().await == Some(member.id),
                Ordering::Relaxed,
            );
        }
    }
}

async fn talk(mut stream: TcpStream, member: Member, bug: Option<Bug>) -> std::io::Result<()> {
    let reply: Reply = answer(read_line(&mut stream).await?, &member, bug)
        .await
        .map_err(|error| error.to_string());
    write_line(&mut stream, &reply).await
}

async fn answer(request: Request, member: &Member, bug: Option<Bug>) -> Result<String, Error> {
    if member.leader().await != Some(member.id) {
        return Err("not the leader".into());
    }
    match request {
        Request::Get(key) => {
            if bug != Some(Bug::StaleRead) && !HAS_LEASE.load(Ordering::Relaxed) {
                // Asks a majority whether this member still leads, and waits until it has applied
                // all commits.
                member.raft.ensure_linearizable().await?;
            }
            return Ok(member.read(&key).await.unwrap_or_default());
        }
        Request::Change(change) if bug == Some(Bug::EarlyReply) => {
            tokio::time::timeout(PATIENCE, member.raft.client_write(change))
                .await
                .ok()
                .transpose()?;
        }
        Request::Change(change) => drop(member.raft.client_write(change).await?),
        Request::Leads => drop(member.raft.ensure_linearizable().await?),
    }
    Ok(String::new())
}
