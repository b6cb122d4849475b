//! Answers clients, with linearizable reads and writes.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream};

use crate::bug::Bug;
use crate::member::{Error, Member};
use crate::network::{read_line, write_line};
use crate::store::{Change, Store};

/// How long [`Bug::EarlyReply`] waits for a commit.
const EARLY_REPLY_DELAY: Duration = Duration::from_millis(150);
/// How long a leader with [`Bug::EndlessLease`] waits before each attempt to renew its lease.
const LEASE_RENEWAL_DELAY: Duration = Duration::from_millis(200);

/// Whether this member answers reads without asking a majority. Only [`Bug::EndlessLease`] sets it.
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
pub fn serve(arguments: &[String]) -> Result<(), Error> {
    let [id, client_address, member_addresses @ ..] = arguments else {
        return Err("usage: raft-store ID CLIENT_ADDRESS MEMBER_ADDRESS..".into());
    };
    let member_addresses = member_addresses
        .iter()
        .map(|address| address.parse())
        .collect::<Result<Vec<SocketAddr>, _>>()?;
    let bug = Bug::from_env()?;
    let id = id.parse()?;

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let member = join_cluster(id, &member_addresses, bug).await?;
        serve_clients(client_address, member, bug).await
    })
}

/// Starts the member from its log, and forms the cluster unless it exists already.
async fn join_cluster(
    id: u64,
    addresses: &[SocketAddr],
    bug: Option<Bug>,
) -> Result<Member, Error> {
    let store = Store::open(Path::new("."), bug)?;
    let member = Member::with_store(id, addresses, store).await?;
    match member.initialize(addresses.len() as u64).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(member),
        Err(error) => Err(error.into()),
    }
}

#[expect(clippy::print_stdout, reason = "a server says when it is ready")]
async fn serve_clients(address: &str, member: Member, bug: Option<Bug>) -> Result<(), Error> {
    let listener = TcpListener::bind(address).await?;
    println!("listening on {address}");
    tokio::spawn(announce_terms(member.clone(), bug));

    loop {
        let (stream, _) = listener.accept().await?;
        // The task's error is ignored, because the client sends a failed request again.
        tokio::spawn(handle_client(stream, member.clone(), bug));
    }
}

/// Prints a line for each term in which this member leads, as soon as it can answer reads.
#[expect(clippy::print_stdout, reason = "a server logs its elections")]
async fn announce_terms(member: Member, bug: Option<Bug>) -> Result<(), Error> {
    let mut metrics = member.raft.metrics();
    let mut term = 0;
    loop {
        term = metrics
            .wait_until(|now| now.state.is_leader() && now.current_term > term)
            .await?
            .current_term;
        let confirmation = member.confirm_leadership().await;
        if confirmation.is_err() {
            continue;
        }

        let takes_lease = bug == Some(Bug::EndlessLease);
        HAS_LEASE.store(takes_lease, Ordering::Relaxed);
        println!("leading in term {term}");
        if takes_lease {
            wait_for_end_of_lease(&member).await;
            HAS_LEASE.store(false, Ordering::Relaxed);
        }
    }
}

/// Waits until a majority confirms this leader, or until the member learns that it no longer leads.
///
/// This is [`Bug::EndlessLease`]: a leader that is cut off sees neither, and so keeps its lease.
async fn wait_for_end_of_lease(member: &Member) {
    loop {
        tokio::time::sleep_until(tokio::time::Instant::now() + LEASE_RENEWAL_DELAY).await;
        let confirmation = member.confirm_leadership().await;
        if confirmation.is_ok() || !believes_it_leads(member).await {
            return;
        }
    }
}

/// Whether the member is the leader as far as it knows. A majority may have elected another one.
async fn believes_it_leads(member: &Member) -> bool {
    member.leader().await == Some(member.id)
}

async fn handle_client(
    mut stream: TcpStream,
    member: Member,
    bug: Option<Bug>,
) -> std::io::Result<()> {
    let request = read_line(&mut stream).await?;
    let reply: Reply = answer(request, &member, bug)
        .await
        .map_err(|error| error.to_string());
    write_line(&mut stream, &reply).await
}

/// Returns the value for a get, and an empty string for any other request.
async fn answer(request: Request, member: &Member, bug: Option<Bug>) -> Result<String, Error> {
    if !believes_it_leads(member).await {
        return Err("not the leader".into());
    }
    match request {
        Request::Get(key) => read(&key, member, bug).await,
        Request::Change(change) => {
            write(change, member, bug).await?;
            Ok(String::new())
        }
        Request::Leads => {
            member.confirm_leadership().await?;
            Ok(String::new())
        }
    }
}

async fn read(key: &str, member: &Member, bug: Option<Bug>) -> Result<String, Error> {
    let skips_confirmation = bug == Some(Bug::StaleRead) || HAS_LEASE.load(Ordering::Relaxed);
    if !skips_confirmation {
        member.confirm_leadership().await?;
    }
    Ok(member.read(key).await.unwrap_or_default())
}

async fn write(change: Change, member: &Member, bug: Option<Bug>) -> Result<(), Error> {
    let commit = member.commit(change);
    if bug == Some(Bug::EarlyReply) {
        // The bug is that a time-out counts as a success.
        if let Ok(result) = tokio::time::timeout(EARLY_REPLY_DELAY, commit).await {
            result?;
        }
    } else {
        commit.await?;
    }
    Ok(())
}
